//! What a mapping says about the check, and the lines that a report offers for one.

use ordeal_checker::Verdict::{Invalid, Unknown, Valid};
use ordeal_checker::history::{Format, ReadOptions};
use ordeal_checker::{Options, check, models};
use serde_json::json;

use super::statements::verdict;
use super::{copy, parsed, report};

#[test]
fn a_mapping_gives_the_model_and_the_initial_value_unless_the_options_do() {
    let log = "op,value,start,end\nadd,2,1,2\nread,7,3,4\n";
    let mapping = parsed(&json!({"model": "counter", "initial": 5}));
    let history = mapping
        .read(log.as_bytes(), ReadOptions::default())
        .unwrap();
    let mut options = Options::new(models::AUTOMATIC);
    for history in [&history, &copy(&history, Format::Blocks)] {
        let report = check(history, &options);
        assert_eq!((&*report.model, report.verdict), ("counter", Valid));
    }
    options.initial = json!(4);
    assert_eq!(check(&history, &options).verdict, Invalid);
    options.model = models::counter_bounds::MODEL;
    assert_eq!(check(&history, &options).model, "counter-bounds");
}

#[test]
fn a_misspelt_model_or_operation_gives_no_verdict() {
    let log = "op,value,start,end\nwrite,2,1,2\nread,2,3,4\n";
    for (mapping, name) in [
        (json!({"model": "regster"}), "regster"),
        (json!({"answers": {"wrte": "ignored"}}), "wrte"),
    ] {
        let history = parsed(&mapping)
            .read(log.as_bytes(), ReadOptions::default())
            .unwrap();
        let report = check(&history, &Options::new(models::AUTOMATIC));
        assert_eq!(report.verdict, Unknown);
        assert!(report.reason.unwrap().contains(name));
    }
}

#[test]
fn each_operation_has_its_own_answers() {
    let log =
        "op,input,output,start,end\nwrite,1,17,1,2\nwrite,2,18,3,4\nread,,2,5,6\ndelete,,0,7,8\n";
    for (answers, expected) in [
        (json!({}), Unknown),
        (json!({"write": "ignored", "delete": "ignored"}), Valid),
        (json!({"write": "ignored", "delete": "existed"}), Invalid),
        (json!({"write": "old-value", "delete": "ignored"}), Invalid),
    ] {
        assert_eq!(
            verdict(log, &json!({"answers": answers})),
            expected,
            "{answers}"
        );
    }
}

#[test]
fn numbers_may_come_back_as_text() {
    let log = |last: &str| {
        let ops = [
            ("write", json!(5)),
            ("write", json!(6)),
            ("read", json!(last)),
        ];
        let line = |((op, value), at): (_, u8)| {
            format!(
                "{}\n",
                json!({"op": op, "value": value, "start": 2 * at, "end": 2 * at + 1})
            )
        };
        ops.into_iter().zip(0..).map(line).collect::<String>()
    };
    for (mapping, expected) in [
        (json!({}), [Unknown, Invalid, Unknown]),
        (json!({"numbers": "text"}), [Valid, Invalid, Unknown]),
    ] {
        assert_eq!(
            ["6", "5", "06"].map(|it| verdict(&log(it), &mapping)),
            expected
        );
    }
}

#[test]
fn one_field_may_have_the_operation_and_its_phase() {
    let mapping = json!({
        "fields": {"event": "f"},
        "operations": {"w_start": "write", "w_end": "write", "w_lost": "write", "r_start": "read", "r_end": "read"},
        "outcomes": {"event": {"*_start": "invoke", "*_end": "ok", "*_lost": "unknown"}},
    });
    let log = |end: &str| {
        format!(
            "client,event,value\n1,w_start,1\n1,w_end,1\n1,w_start,2\n1,{end},2\n2,r_start,\n2,r_end,1\n"
        )
    };
    assert_eq!(
        ["w_end", "w_lost", "r_end"].map(|it| verdict(&log(it), &mapping)),
        [Invalid, Valid, Unknown]
    );
}

#[test]
fn the_lines_that_a_report_offers_lead_to_both_verdicts() {
    for log in [
        "op,value,start,end,error\nwrite,1,1,2,\nread,1,3,4,\nread,,5,6,gone\n",
        "op,bucket,value,start,end\nwrite,7,1,1,2\nread,7,1,3,4\nwrite,8,2,5,6\nread,7,2,7,8\n",
        "op,value,old,start,end,applied\ncas,5,(nil),1,2,true\nread,5,,3,4,\n",
        "op,value,result,start,end\nwrite,1,,1,2\nread,,1,3,4\ndelete,,true,5,6\ndelete,,true,7,8\n",
    ] {
        let report = report(&[("log".into(), log.into())], &parsed(&json!({})));
        let details = json!(report.details);
        let lines = details["mapping_lines"].as_array().expect(log);
        let verdicts: Vec<_> = lines.iter().map(|line| verdict(log, line)).collect();
        assert!(
            verdicts.contains(&Valid) && verdicts.contains(&Invalid),
            "{lines:?}: {verdicts:?}"
        );
    }
}
