//! The ways in which logs show what a conditional write expects, and whether it was refused.

use ordeal_checker::Verdict::{Invalid, Unknown, Valid};
use serde_json::json;

use super::statements::verdict;

#[test]
fn a_read_has_no_condition_that_could_fail() {
    let lost = "client,op,value,old,start,end,rows\n1,write,5,,1,2,1\n1,cas,7,6,3,4,0\n1,read,5,,5,6,1\n1,read,,,7,8,0\n";
    let sound = lost.replace("read,,,7,8,0", "read,5,,7,8,1");
    for (meaning, expected) in [("mismatch", Unknown), ("absent", Invalid)] {
        let mapping = json!({"outcomes": {"rows": {"1": "ok", "0": meaning}}});
        assert_eq!(
            [lost, &sound].map(|it| verdict(it, &mapping)),
            [expected, Valid]
        );
    }
}

#[test]
fn a_flag_that_is_left_out_when_it_is_false_is_a_question() {
    let sound = "op,value,old,start,end,swap\nwrite,5,,1,2,\ncas,6,5,3,4,done\ncas,7,5,5,6,\nread,6,,7,8,\n";
    let broken = sound.replace("cas,7,5", "cas,7,6");
    for role in ["outcome", "output"] {
        let mut mapping = json!({"fields": {"swap": role}, "outcomes": {"swap": {"done": "ok"}}});
        assert_eq!(
            [sound, &broken].map(|it| verdict(it, &mapping)),
            [Unknown; 2],
            "{role}"
        );
        mapping["outcomes"]["swap of cas"] = json!({"null": "mismatch"});
        assert_eq!(
            [sound, &broken].map(|it| verdict(it, &mapping)),
            [Valid, Invalid],
            "{role}"
        );
    }
}

#[test]
fn a_field_that_only_some_writes_have_may_be_their_condition() {
    let plain = "write,2,3,4,200,\nwrite,3,5,6,200,\nwrite,4,7,8,200,\nwrite,5,9,10,200,\nread,5,11,12,200,\n";
    let sound = format!("op,value,start,end,status,mode\nwrite,1,1,2,200,NX\n{plain}");
    let [broken, other] = ["NX", "XX"].map(|mode| format!("{sound}write,6,13,14,200,{mode}\n"));
    for (mapping, expected) in [
        (json!({}), [Unknown; 3]),
        (
            json!({"operations": {"write with mode=NX": "put if absent"}}),
            [Valid, Invalid, Unknown],
        ),
        (json!({"fields": {"mode": "ignore"}}), [Valid; 3]),
    ] {
        assert_eq!(
            [&sound, &broken, &other].map(|it| verdict(it, &mapping)),
            expected,
            "{mapping}"
        );
    }
    let with_flags = broken.replace(",\n", ",0\n").replace("NX", "1");
    assert_eq!(verdict(&with_flags, &json!({})), Unknown);
    let refused = format!("op,value,start,end,status,mode\nwrite,1,1,2,412,\n{plain}");
    for (meaning, expected) in [("mismatch", Unknown), ("fail", Valid)] {
        assert_eq!(
            verdict(&refused, &json!({"outcomes": {"status": {"412": meaning}}})),
            expected
        );
    }
}

#[test]
fn a_cas_that_expects_versions_proves_no_violation() {
    for ([a, b, c], expected) in [
        ([1, 2, 3], Unknown),
        ([10, 11, 12], Valid),
        ([10, 11, 3], Invalid),
    ] {
        let log = format!(
            "op,value,old,start,end\nwrite,10,,1,2\ncas,11,{a},3,4\ncas,12,{b},5,6\ncas,13,{c},7,8\nread,13,,9,10\n"
        );
        assert_eq!(verdict(&log, &json!({})), expected);
    }
}

#[test]
fn a_version_stands_for_its_value() {
    let sound = "op,value,old,start,end,tag,status\nwrite,10,,1,2,a,ok\ncas,11,a,3,4,b,ok\ncas,12,a,5,6,,mismatch\nread,11,,7,8,b,ok\n";
    for (last, expected) in [
        ("cas,13,b,9,10,c,ok", Valid),
        ("cas,13,z,9,10,,mismatch", Valid),
        ("cas,13,a,9,10,c,ok", Invalid),
        ("cas,13,b,9,10,,mismatch", Invalid),
        ("cas,13,z,9,10,c,ok", Unknown),
        ("cas,13,b,9,10,a,ok", Unknown),
        ("cas,10,b,9,10,c,ok", Unknown),
        ("cas,13,z,9,10,c,ok\nread,11,,11,12,b,ok", Invalid),
        ("write,11,,9,10,,timeout\ncas,13,b,11,12,,mismatch", Unknown),
    ] {
        assert_eq!(
            verdict(
                &format!("{sound}{last}\n"),
                &json!({"fields": {"tag": "version"}})
            ),
            expected,
            "{last}"
        );
    }
}

#[test]
fn a_cas_without_a_new_version_may_have_been_refused() {
    let start = "op,value,old,start,end,tag,status\nwrite,10,,1,2,a,ok\ncas,11,a,3,4,b,ok\n";
    let sound = format!("{start}cas,12,a,5,6,,ok\nread,11,,7,8,b,ok\n");
    let broken = format!("{start}cas,12,b,5,6,,ok\nread,12,,7,8,c,ok\n");
    let mut mapping = json!({"fields": {"tag": "version"}});
    assert_eq!(
        [&sound, &broken].map(|it| verdict(it, &mapping)),
        [Unknown; 2]
    );
    for (meaning, expected) in [("mismatch", [Valid, Invalid]), ("ok", [Invalid, Valid])] {
        mapping["outcomes"] = json!({"tag of cas": {"null": meaning}});
        assert_eq!(
            [&sound, &broken].map(|it| verdict(it, &mapping)),
            expected,
            "{meaning}"
        );
    }
}

#[test]
fn a_cas_with_an_unknown_version_and_an_unclear_answer_proves_no_violation() {
    let log =
        "op,arg,old,start,end,tag,result\nwrite,10,,1,2,a,\ncas,11,z,3,4,,0\nread,,,5,6,a,10\n";
    assert_eq!(
        verdict(log, &json!({"fields": {"tag": "version"}})),
        Unknown
    );
}

#[test]
fn a_missing_field_may_be_the_only_sign_of_a_refusal() {
    for (of_all, of_success) in [("", "true"), ("#", "#")] {
        let row = |at: u64, op: &str, cell: &str| {
            format!(
                "1,{op},{},{},OK,{}\n",
                2 * at,
                2 * at + 1,
                cell.replace('#', &at.to_string())
            )
        };
        let mut log = "client,op,value,old,start,end,status,zap\n".to_owned();
        for value in 1..9 {
            log += &row(2 * value, &format!("write,{value},"), of_all);
            log += &row(2 * value + 1, &format!("read,{value},"), of_all);
        }
        log += &row(20, "cas,9,8", of_success);
        let with = |last: String| verdict(&(log.clone() + &last), &json!({}));
        assert_eq!(with(row(21, "cas,7,3", "")), Unknown);
        assert_eq!(
            with(row(21, "cas,7,9", "") + &row(22, "read,7,", of_all)),
            Unknown
        );
        assert_eq!(
            with(row(21, "cas,7,3", "") + &row(22, "read,2,", of_all)),
            Invalid
        );
    }
}

#[test]
fn a_proof_does_not_rest_on_a_cas_that_may_have_been_refused() {
    let log = "client,op,key,input,old,output,start,end\n1,write,a,5,,,1,2\n1,cas,a,6,5,true,3,4\n1,cas,a,7,4,6,5,6\n\
               1,write,b,1,,,7,8\n1,write,b,2,,,9,10\n1,read,b,,,1,11,12\n";
    let report = ordeal_checker::check(&crate::read_text(log), &ordeal_checker::Options::default());
    assert_eq!(report.verdict, Invalid);
    let reason = report.reason.unwrap();
    assert!(
        reason.contains("key \"b\"") && !reason.contains("more key"),
        "{reason}"
    );
}

#[test]
fn a_conditional_write_without_the_answer_of_other_writes_may_have_been_refused() {
    let sound = "op,value,start,end,reply\nset,5,1,2,OK\nsetnx,6,3,4,\nget,,5,6,5\n";
    let broken =
        "op,value,start,end,reply\nsetnx,5,1,2,OK\ndelete,,3,4,\nsetnx,6,5,6,\nget,,7,8,6\n";
    let mut mapping =
        json!({"operations": {"setnx": "put if absent", "set": "write", "get": "read"}});
    assert_eq!(
        [sound, broken].map(|it| verdict(it, &mapping)),
        [Unknown; 2]
    );
    mapping["outcomes"] = json!({"reply of setnx": {"null": "mismatch", "OK": "ok"}});
    assert_eq!(
        [sound, broken].map(|it| verdict(it, &mapping)),
        [Valid, Invalid]
    );
}

#[test]
fn an_unknown_field_may_have_the_versions_that_a_cas_expects() {
    let start = "op,value,old,start,end,tag,status\nwrite,10,,1,2,a,ok\nread,10,,3,4,a,ok\n";
    let logs =
        ["cas,11,a,5,6,b,ok", "cas,11,a,5,6,,mismatch"].map(|last| format!("{start}{last}\n"));
    for (mapping, expected) in [
        (json!({}), [Unknown; 2]),
        (json!({"fields": {"tag": "version"}}), [Valid, Invalid]),
    ] {
        assert_eq!(logs.each_ref().map(|it| verdict(it, &mapping)), expected);
    }
}

#[test]
fn a_refused_cas_suggests_no_initial_value() {
    let log = "op,value,old,start,end,applied\ncas,2,1,1,2,false\nwrite,3,,3,4,\nwrite,4,,5,6,\nread,3,,7,8,\n";
    let report = ordeal_checker::check(&crate::read_text(log), &ordeal_checker::Options::default());
    assert_eq!(report.verdict, Invalid);
    assert!(
        report.notes.iter().all(|it| !it.contains("--initial")),
        "{:?}",
        report.notes
    );
}

#[test]
fn a_cas_may_expect_a_placeholder() {
    for placeholder in ["(nil)", "-1"] {
        let sound =
            format!("op,value,old,start,end,applied\ncas,5,{placeholder},1,2,true\nread,5,,3,4,\n");
        let broken = format!("{sound}cas,6,{placeholder},5,6,true\n");
        for (meaning, expected) in [
            ("OPEN", Unknown),
            ("empty", Valid),
            ("absent", Valid),
            ("ok", Invalid),
        ] {
            let mapping = json!({"outcomes": {"old": {placeholder: meaning}}});
            assert_eq!(
                [&sound, &broken].map(|it| verdict(it, &mapping)),
                [expected, Invalid],
                "{mapping}"
            );
        }
    }
}

#[test]
fn a_placeholder_may_be_expected_only_by_a_refused_cas() {
    let [sound, broken] = [
        "write,4,,1,2,\ncas,5,(nil),3,4,false\nread,4,,5,6,\n",
        "cas,5,(nil),1,2,false\nwrite,4,,3,4,\nread,4,,5,6,\n",
    ]
    .map(|rows| format!("op,value,old,start,end,applied\n{rows}"));
    for (meaning, expected) in [("OPEN", Unknown), ("empty", Invalid), ("ok", Valid)] {
        let mapping = json!({"outcomes": {"old": {"(nil)": meaning}}});
        assert_eq!(
            [&sound, &broken].map(|it| verdict(it, &mapping)),
            [Valid, expected],
            "{mapping}"
        );
    }
}

#[test]
fn a_flag_that_no_record_has_does_not_make_each_cas_succeed() {
    let without = "op,value,old,start,end\nwrite,5,,1,2\nwrite,6,,3,4\ncas,7,5,5,6\nread,6,,7,8\n";
    let empty = without.replace('\n', ",\n").replacen(",\n", ",won\n", 1);
    for (mapping, expected) in [
        (json!({"fields": {"won": "applied"}}), [Unknown; 2]),
        (
            json!({"outcomes": {"won of cas": {"null": "mismatch"}}}),
            [Unknown, Valid],
        ),
    ] {
        assert_eq!(
            [without, &empty].map(|it| verdict(it, &mapping)),
            expected,
            "{mapping}"
        );
    }
}

#[test]
fn a_release_needs_no_flag_although_an_acquisition_has_one() {
    let sound =
        "client,op,start,end,acquired\n1,acquire,1,2,true\n1,release,3,4,\n2,acquire,5,6,true\n";
    let broken = format!("{sound}1,acquire,7,8,true\n");
    let options = ordeal_checker::Options::new(ordeal_checker::models::mutex::MODEL);
    let verdicts =
        [sound, &broken].map(|it| ordeal_checker::check(&crate::read_text(it), &options).verdict);
    assert_eq!(verdicts, [Valid, Invalid]);
}

#[test]
fn a_cas_without_the_receipt_of_other_writes_may_have_been_refused() {
    let sound = "op,old,value,start,end,receipt\nwrite,,1,1,2,r1\ncas,7,2,3,4,\nread,,1,5,6,\n";
    let stale = sound.replace("cas,7,2,3,4,", "cas,1,2,3,4,r2");
    let mut mapping = json!({"fields": {"receipt": "outcome"}});
    assert_eq!(verdict(sound, &mapping), Unknown);
    mapping["outcomes"] = json!({"receipt": {"*": "ok"}});
    assert_eq!(verdict(sound, &mapping), Unknown);
    mapping["outcomes"]["receipt of cas"] = json!({"null": "mismatch"});
    assert_eq!(
        [sound, &stale].map(|it| verdict(it, &mapping)),
        [Valid, Invalid]
    );
}
