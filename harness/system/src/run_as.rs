//! Makes the commands of a system run as the user that its file names.

use minijinja::value::Value;

use crate::System;

/// Runs its arguments as the user `$0`. Unlike `su` and `runuser`, `setpriv` leaves no process in between, so signals reach the daemon.
const BECOME_USER: &str = r#"group=$(id -g -- "$0") && cd / || exit
export USER="$0" LOGNAME="$0" HOME="$(getent passwd -- "$0" | cut -d : -f 6)"
exec setpriv --reuid "$0" --regid "$group" --init-groups -- env "$@""#;

impl System {
    /// The command as the user of `run_as` runs it, if there is one. `context` has the variables of its node.
    pub(crate) fn as_its_user(
        &self,
        argv: Vec<String>,
        context: &Value,
    ) -> Result<Vec<String>, String> {
        let Some(run_as) = self.definition.run_as.as_ref().filter(|_| !argv.is_empty()) else {
            return Ok(argv);
        };
        let mut wrapped = ["sh", "-c", BECOME_USER, &run_as.user]
            .map(String::from)
            .to_vec();
        for (name, value) in &run_as.env {
            wrapped.push(format!("{name}={}", self.engine.render(value, context)?));
        }
        wrapped.extend(argv);
        Ok(wrapped)
    }
}
