//! Tests what the harness concludes from the notices of its supervisor.

use super::message::{self, Notice};
use super::{ExitStatus, Shared};
use history::NodeId;

#[test]
fn a_process_does_not_inherit_the_exit_of_an_earlier_one_with_its_id() {
    let shared = Shared::default();
    let pid = 7;
    let status_after = |notice: Notice| {
        assert_eq!(shared.handle_line(&message::line(&notice).unwrap()), None);
        shared.state.lock().exits.get(&pid).map(|exit| exit.status)
    };

    for (id, status) in [(1, ExitStatus::Code(3)), (2, ExitStatus::Code(4))] {
        assert_eq!(
            status_after(Notice::Spawned { id, pid }),
            None,
            "a new process has no exit yet"
        );
        assert_eq!(status_after(Notice::Exited { node: NodeId(1), pid, status }), Some(status));
    }
}
