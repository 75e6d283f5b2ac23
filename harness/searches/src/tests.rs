//! What the tests of several searches share.

use ordeal_runner::Plan;

/// A replay parses the stored text of a plan, so that must lose nothing.
#[track_caller]
pub(super) fn assert_stored_whole(plan: &Plan) {
    let stored = &plan.loaded.source;
    let parsed = ordeal_playbook::parse(stored.clone()).unwrap();
    assert_eq!(ordeal_yaml::source::write(&parsed.playbook), stored.text);
}
