//! Tests of repeats against a scripted store, in simulated time.

use super::*;
use crate::samples::Claimed;
use history::Nanos;
use recording::exchanges::ExchangeLog;
use serde_json::json;

fn open(repeater: &mut Repeater, f: &str) -> OpenRequest<&'static str> {
    repeater.open(json!({ "f": f }), true, Instant::now() + Duration::from_secs(2))
}

/// Gives the copies of a request these outcomes, and refuses all further ones. Returns the outcome of the request.
async fn play(repeater: &mut Repeater, f: &str, script: &[&'static str]) -> &'static str {
    let mut request = open(repeater, f);
    let mut script = script.iter().copied();
    loop {
        let outcome = match script.next().unwrap_or("refused") {
            code @ "refused" => Err(ClientError::definite(code, "")),
            code @ ("timeout" | WRONG_ANSWER) => {
                Err(ClientError { class: ErrorClass::Indefinite, code, message: String::new() })
            }
            answer => Ok(answer),
        };
        if let Some(outcome) = repeater.record(&mut request, outcome).await {
            return outcome.unwrap_or_else(|error| error.code);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn only_an_answer_to_a_repeat_changes_the_outcome() {
    for (f, script, expected) in [
        // An unknown outcome is repeated until a copy is answered. A refused copy says nothing of the first.
        ("cas", &["timeout", "refused", "swapped"][..], "swapped"),
        ("cas", &["timeout", "refused"], "timeout"),
        // A definite failure is not repeated.
        ("cas", &["refused", "swapped"], "refused"),
        // The first answer is treated as lost, and stands only if the repeat gets none.
        ("cas", &["swapped", "mismatch"], "mismatch"),
        ("cas", &["swapped", "refused"], "swapped"),
        // Neither a wrong answer nor a read is repeated.
        ("cas", &[WRONG_ANSWER, "swapped"], WRONG_ANSWER),
        ("read", &["timeout", "3"], "timeout"),
    ] {
        let mut repeater = Repeater::new(&Claimed::notes());
        assert_eq!(play(&mut repeater, f, script).await, expected, "{script:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_late_repeat_has_the_last_number_of_its_client_and_shows_in_the_proof() {
    let notes = Claimed::notes();
    let mut repeater = Repeater::new(&notes);
    let log = ExchangeLog::default();
    // The first answer of a run is treated as lost.
    assert!(notes.repeats().unwrap().drops_answer());
    log.record(Nanos(1), play(&mut repeater, "write", &["done"])).await;

    tokio::time::sleep(Duration::from_secs(7)).await;
    let next = open(&mut repeater, "write");
    let (late, _) = repeater.late_repeat(&next).unwrap();
    assert_ne!(late.id.client, next.id.client);
    log.record(Nanos(2), late.record(async { Ok(()) })).await;

    assert_eq!(log.get(Nanos(1)).unwrap(), "! sent again 7.0 s after the operation had ended");
    let counts = notes.repeats().unwrap().counts();
    assert_eq!(counts.describe(), "1 repeat answered, up to 7 s late");
}
