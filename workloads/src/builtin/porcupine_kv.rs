//! `porcupine-kv`: strings, as in Porcupine's logs. Its histories can be checked, but clients cannot run it.

use crate::decode::string::{FUNCTIONS, StringDecoder, text};
use crate::properties::{DISTINCT_VALUES, Object, Properties};
use crate::{DecodeError, Generator, JudgeOptions, Settings, Workload, decode};
use checker::CheckResult;
use checker::specs::string::Text;
use history::{History, Operation};

/// The workload `porcupine-kv`.
pub(crate) struct PorcupineKv;

impl Workload for PorcupineKv {
    fn name(&self) -> &'static str {
        "porcupine-kv"
    }

    fn about(&self) -> &'static str {
        "strings, as in Porcupine's logs: read, write, append (check only)"
    }

    fn functions(&self) -> &'static [&'static str] {
        FUNCTIONS
    }

    fn properties(&self) -> Properties {
        Properties {
            object: Object::Text,
            shows_written_values: false,
            advice_if_slow: Some(DISTINCT_VALUES),
            ..Properties::DEFAULT
        }
    }

    fn generator(&self, _: &Settings) -> Option<Box<dyn Generator>> {
        None
    }

    fn judge(
        &self,
        history: &History,
        options: &JudgeOptions<'_>,
    ) -> Result<CheckResult, DecodeError> {
        let initial = decode::initial(history, |value| text(value, "the initial value"))?;
        decode::judge(&StringDecoder, &Text(initial), history, options)
    }

    fn describe(&self, operation: &Operation) -> String {
        decode::describe(&StringDecoder, operation)
    }
}
