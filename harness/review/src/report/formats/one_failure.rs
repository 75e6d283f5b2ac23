//! The part of a report that is about one failure, for the page of its finding.

use minijinja::context;
use minijinja::value::{Serde, Value};
use ordeal_store::verdict::failure::Failure;
use serde_json::json;

use super::page::PROOF_SCRIPT;
use crate::report::analysis::excerpt::script_json;
use crate::report::analysis::operation::CONDITION_ERRORS;
use crate::report::analysis::proof::proof;
use crate::report::analysis::story::{self, Symptom};
use crate::report::analysis::tested::Tested;
use crate::report::{Report, seconds};

impl Report {
    /// The values for a template: the story, what was tested, and the proof with its script if it has operations.
    pub(crate) fn one_failure(&self, failure: &Failure) -> Value {
        let symptom = Symptom::new(self, failure);
        let drawn = symptom.as_ref().filter(|it| !it.finding.ops.is_empty());
        let proof = drawn.map(|it| proof(&it.finding, &self.cluster));
        let end = seconds(self.timeline.end_ns);
        let no_rows = json!({"rows": []});
        // The keys of the report's own data that its first script needs.
        let data = json!({
            "proofs": [proof], "end": end, "bucket": end, "conditionErrors": CONDITION_ERRORS,
            "faults": [], "marks": [], "roles": {},
            "operations": no_rows, "messages": no_rows, "logs": no_rows, "commandRuns": no_rows,
        });
        context! {
            story => Serde(story::tell(self, symptom.as_slice())),
            caveat => symptom.as_ref().and_then(Symptom::caveat),
            facts => Serde(Tested::new(&self.folder).facts(&self.folder)),
            proof => Serde(proof),
            data => script_json(&data),
            script => PROOF_SCRIPT,
        }
    }
}
