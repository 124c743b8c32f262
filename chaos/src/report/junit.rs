//! JUnit XML: a suite per experiment, a case per check. UNKNOWN is an error, so that no CI shows it as green.
//! A fault that was not tried is a skipped case. Pure.

use balsa_checks::{Problem, Verdict};

use super::{Report, escaped, text};

pub fn render<'a>(reports: impl IntoIterator<Item = &'a Report>) -> String {
    let mut out = String::from("<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites>\n");
    for report in reports {
        let count = |verdict| report.findings.iter().filter(|finding| finding.verdict() == verdict).count();
        let name = escaped(&report.name);
        let failures = count(Verdict::Fail);
        let errors = count(Verdict::Unknown);
        let skipped = report.not_tried.len();
        let tests = report.findings.len() + skipped;
        out += &format!(
            "<testsuite name=\"{name}\" tests=\"{tests}\" failures=\"{failures}\" errors=\"{errors}\" skipped=\"{skipped}\" time=\"{:.1}\">\n",
            report.seconds
        );
        for finding in &report.findings {
            let result = match &finding.problem {
                None => String::new(),
                Some(Problem::Undecided(reason)) => format!("<error message=\"{}\"/>", escaped(reason)),
                Some(Problem::Violated(example)) => {
                    let details = text::counterexample(example) + &report.command;
                    format!("<failure message=\"{}\">{}</failure>", escaped(&example.reason), escaped(&details))
                }
            };
            out += &format!("<testcase classname=\"{name}\" name=\"{}\">{result}</testcase>\n", escaped(&finding.check));
        }
        for fault in &report.not_tried {
            let result = format!("<skipped message=\"not tried: {}\"/>", escaped(&fault.reason));
            out += &format!("<testcase classname=\"{name}\" name=\"{}\">{result}</testcase>\n", escaped(&fault.label()));
        }
        out += "</testsuite>\n";
    }
    out + "</testsuites>\n"
}
