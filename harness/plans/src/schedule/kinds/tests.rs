//! Tests the plans for a system with several kinds of node.

use crate::{Plan, Request};
use records::values::seed::Seed;
use std::time::Duration;

const FILE: &str = "name = 'db'\nabout = 'b'\nstart = ['sh']\nclient = ['sh']\nports.client = 1\nshared_network = true\n\
    variables = { a = '1', b = '1', c = '1' }\n\
    [kind.store]\nnodes = 5\nstart = ['sh', '{a}']\n[kind.proxy]\nnodes = 1\nstart = ['sh', '{b}']\nports.client = 2\n";

fn resolve(request: Request, schedule: Option<&str>, seed: u64) -> Result<Plan, String> {
    let folder = tempfile::tempdir().unwrap();
    let write = |name: &str, text: &str| {
        std::fs::write(folder.path().join(name), text).unwrap();
        folder.path().join(name)
    };
    let system = write("db.toml", FILE).display().to_string();
    let schedule = schedule.map(|text| write("schedule.toml", text));
    let request = Request { system, schedule, time: Duration::from_secs(40), ..request };
    let mut plan = Plan::resolve(&request, Seed(seed)).map_err(|failure| failure.message)?;
    plan.check().map(|()| plan).map_err(|failure| failure.message)
}

#[test]
fn drawn_faults_hit_each_chosen_kind_that_may_lose_a_node() {
    let drawn = |kinds: &[&str], seed| {
        let faults_on = kinds.iter().map(|name| (*name).to_owned()).collect();
        resolve(Request { faults: Some("all".into()), faults_on, ..Request::default() }, None, seed)
    };

    for seed in 0..4 {
        for (chosen, hit) in [(&[][..], &["db", "store"][..]), (&["store"], &["store"])] {
            let plan = drawn(chosen, seed).unwrap();
            assert_eq!(plan.hit_kinds, hit);
            assert_eq!(plan.watched_kind().unwrap().name, hit[0]);
        }
    }

    let plan = drawn(&[], 1).unwrap();
    let note = "db: n1 n2 n3 · store: n4 n5 n6 n7 n8 (no clients) · proxy: n9";
    assert_eq!(
        (plan.names_note().unwrap().as_str(), plan.clients.pinned_readers),
        (note, 4),
        "only the three `db` nodes and the proxy serve clients"
    );
    assert_eq!(serde_json::from_str::<Plan>(&serde_json::to_string(&plan).unwrap()).unwrap(), plan);

    assert!(drawn(&["stor"], 1).unwrap_err().contains("unknown kind `stor`"));
    let fewer = resolve(Request { nodes: Some(3), ..Request::default() }, None, 1);
    assert!(fewer.unwrap_err().contains("each kind has its own number"));
}

#[test]
fn a_schedule_is_checked_kind_by_kind() {
    let check = |entries: &[&str]| {
        let entry =
            |keys| format!("[[entry]]\nat = '1s'\nfor = '2s'\n{keys}\n").replace("; ", "\n");
        let text: String = entries.iter().map(entry).collect();
        resolve(Request::default(), Some(&text), 1).err().unwrap_or_default()
    };

    let db = "fault = 'kill'";
    let store = "fault = 'kill'; kind = 'store'; target = 'minority'";
    let split = "fault = 'partition'; shape = 'split'; how.side = ";
    assert_eq!(check(&[db, store]), "", "each kind has its own budget");
    assert_eq!(check(&[&format!("{split}['n7', 'n8']")]), "");

    for (entries, why) in [
        (&[db, db][..], "kind `db`: 2 of 3 nodes may be lost"),
        (&[store, "fault = 'kill'; target = 'n4'"], "kind `store`: 3 of 5 nodes may be lost"),
        (&["fault = 'kill'; kind = 'proxy'"], "kind `proxy`: 1 of 1 nodes may be lost"),
        (&["fault = 'kill'; kind = 'store'; target = 'n1'"], "n1 is not of this kind"),
        (&["fault = 'kill'; kind = 'cache'"], "there is no kind `cache`"),
        (&["fault = 'pause'; target = 'all'"], "kind `db`: "),
        (&["fault = 'partition'; target = 'majority'"], "2 nodes are isolated"),
        (&[&format!("{split}['n3', 'n4']")], "n4 is not of this kind"),
    ] {
        let error = check(entries);
        assert!(error.contains(why), "{entries:?}: {error}");
    }
}

#[test]
fn an_upgrade_must_restart_a_kind_that_it_changes() {
    let steps = |variant: &str, kinds: &[&str]| {
        let faults_on = kinds.iter().map(|name| (*name).to_owned()).collect();
        let request = Request { upgrade_to: Some(variant.into()), faults_on, ..Request::default() };
        resolve(request, None, 1).map(|plan| plan.timed_faults().len())
    };

    assert_eq!(
        (steps("a=2", &[]), steps("c=2", &["store"])),
        (Ok(8), Ok(5)),
        "one step for each restarted node: those of `db` and `store`, or of `store` alone"
    );
    assert!(steps("a=2", &["db"]).unwrap_err().contains("`store` would change"));
    assert!(steps("b=2", &[]).unwrap_err().contains("`proxy` would change"));
}

#[test]
fn clients_are_cut_off_only_from_a_kind_that_has_some() {
    let request = || Request { faults: Some("client-cut".into()), ..Request::default() };
    let plan = resolve(request(), None, 1).unwrap();
    assert_eq!(plan.hit_kinds, ["db"]);

    let named = resolve(Request { faults_on: vec!["store".into()], ..request() }, None, 1);
    let entry = "[[entry]]\nat = '1s'\nfor = '2s'\nfault = 'client-cut'\ntarget = 'n4'";
    for refused in [named, resolve(Request::default(), Some(entry), 1)] {
        assert!(refused.unwrap_err().contains("`store` has no clients"));
    }
}
