//! Finds the keys of a compiled system in the files that the user has written.

use ordeal_yaml::source::{Source, Step, YamlError};

use crate::System;
use crate::definition::extends;

impl System {
    /// An error at some keys, in the file that sets them.
    pub fn error_at(&self, path: &[impl AsRef<str>], message: String) -> YamlError {
        let path: Vec<Step> = path.iter().map(|it| it.as_ref().into()).collect();
        // `self.source` has the merged text, whose lines are in no file.
        let merged = Source::read(&self.source.file).and_then(|it| extends::merge(&it));
        match merged {
            Ok(Some((merged, _))) => merged.locate(merged.source.error(&path, message)),
            Ok(None) => self.source.error(&path, message),
            Err(_) => YamlError {
                place: None,
                ..self.source.error(&path, message)
            },
        }
    }

    /// A key with its file and its line, such as "`once.init` (db.yaml:12)".
    pub fn name_key(&self, path: &[impl AsRef<str>]) -> String {
        let YamlError { file, place, .. } = self.error_at(path, String::new());
        let keys: Vec<&str> = path.iter().map(AsRef::as_ref).collect();
        let line = place
            .map(|place| format!(":{}", place.line))
            .unwrap_or_default();
        format!(
            "`{}` ({}{line})",
            keys.join("."),
            file.file_name().unwrap_or_default().display()
        )
    }

    /// Finds the expressions of probes that fail on every response. A run only reports those that it uses.
    pub fn check_expressions(&self) -> Result<(), YamlError> {
        let definition = &self.definition;
        let probes = [
            ("ready", Some(&definition.ready)),
            ("leader", definition.leader.as_ref()),
            ("version", definition.version.as_ref()),
            ("state", definition.state.as_ref()),
        ];
        let probes = probes
            .into_iter()
            .filter_map(|(key, it)| Some((vec![key, "answer"], &it?.answer)));
        let gauges = definition.gauges.iter().flat_map(|it| &it.answers);
        let gauges =
            gauges.map(|(name, answer)| (vec!["gauges", "answers", name.as_str()], answer));
        for (path, answer) in probes.chain(gauges) {
            let checked = self.engine.check_methods(answer);
            checked.map_err(|why| self.error_at(&path, why))?;
        }
        Ok(())
    }
}
