//! The report as one page without scripts or outside resources. Words and signs carry the meaning; colour repeats it. Pure.

use balsa_checks::{Counterexample, Verdict};

use super::{Report, chart, escaped, precise, seconds};

fn badge(verdict: Verdict) -> String {
    let sign = match verdict {
        Verdict::Pass => '✓',
        Verdict::Unknown => '?',
        Verdict::Fail => '✗',
    };
    format!("<b>{sign} {verdict}</b>")
}

fn counterexample(report: &Report, example: &Counterexample) -> String {
    let mut out = format!("<h2>Counterexample</h2><p>{}</p>{}<table>", escaped(&example.reason), chart::lanes(report, example));
    out += "<tr><th><th class=n>called<th class=n>returned<th>by<th>operation";
    for (number, operation) in (1..).zip(&example.operations) {
        let (class, mark) =
            if number == example.operations.len() { ("FAIL", " <b>✗ breaks the promise</b>") } else { ("", "") };
        let (from, to, lane, text) =
            (precise(operation.from), precise(operation.to), escaped(&operation.lane), escaped(&operation.text));
        out += &format!("<tr class=\"{class}\"><td class=n>{number}<td class=n>{from}<td class=n>{to}<td>{lane}<td>{text}{mark}");
    }
    out + "</table>"
}

fn promises(report: &Report) -> String {
    let mut out = String::from("<h2>Promises</h2><table><tr><th class=n>verdict<th class=n>promise<th class=n>cases<th>check");
    for finding in &report.findings {
        let promise = finding.promise.map(|promise| promise.to_string()).unwrap_or_default();
        let reason = finding.problem.as_ref().map(|problem| escaped(problem.reason())).unwrap_or_default();
        let (verdict, cases, check) = (finding.verdict(), finding.cases, escaped(&finding.check));
        out += &format!(
            "<tr class={verdict}><td>{}<td class=n>{promise}<td class=n>{cases}<td>{check}<small>{reason}</small>",
            badge(verdict)
        );
    }
    out + &format!("</table><p class=dim>Judged in {:.2} s.</p>", report.judged_in_seconds)
}

fn recovery(report: &Report) -> String {
    let mut out =
        String::from("<h2>Recovery</h2><table><tr><th class=n>from<th class=n>to<th>fault<th class=n>failed operations");
    out += "<th class=n>longest write outage<th class=n>all clients served again";
    for fault in &report.faults {
        let injection = &fault.injection;
        out += &format!(
            "<tr><td class=n>{}<td class=n>{}<td>{}<small>{}</small><td class=n>{}<td class=n>{}<td class=n>{}",
            seconds(injection.from),
            seconds(injection.to),
            escaped(&injection.label),
            escaped(&injection.effect.to_string()),
            fault.errors,
            seconds(fault.outage),
            fault.recovered_after.map_or_else(|| "never".to_owned(), |after| format!("{} after its end", seconds(after)))
        );
    }
    out + "</table>"
}

pub fn render(report: &Report) -> String {
    let (name, verdict, style) = (escaped(&report.name), report.verdict, include_str!("style.css"));
    let mut out = format!(
        "<!doctype html><html lang=en><meta charset=utf-8><meta name=viewport content=\"width=device-width\">\
         <title>{verdict}: {name}</title><style>{style}</style><p class=dim>Chaos experiment: {name}</p>\
         <h1 class={verdict}>{}: {}</h1><p>{}</p>",
        badge(verdict),
        escaped(&report.headline()),
        escaped(&report.description)
    );
    if report.command.is_empty() {
        return out;
    }
    out += &format!("<p>Repeat: <code>{}</code></p>", escaped(&report.command));
    out.extend(report.counterexamples().map(|(_, example)| counterexample(report, example)));
    out += &format!(
        "{}<h2>Timeline</h2>{}{}<h2>Environment</h2><table>",
        promises(report),
        chart::timeline(report),
        recovery(report)
    );
    out.extend(report.environment.iter().map(|(what, value)| format!("<tr><th>{what}<td>{}", escaped(value))));
    let links: Vec<String> = report.files.iter().map(|file| format!("<a href=\"{0}\">{0}</a>", escaped(file))).collect();
    out + &format!("<tr><th>Files<td>{}</table></html>\n", links.join(" · "))
}
