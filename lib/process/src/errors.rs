//! An error and its causes. Transport libraries keep the useful message several levels down.

use std::error::Error;

/// The error's causes, outermost first.
pub fn causes(error: &dyn Error) -> impl Iterator<Item = &(dyn Error + 'static)> {
    std::iter::successors(error.source(), |&cause| cause.source())
}

/// `error: cause: cause`, without the causes that an outer message already includes.
pub fn error_chain(error: &dyn Error) -> String {
    causes(error)
        .map(ToString::to_string)
        .fold(error.to_string(), |text, cause| if text.contains(&cause) { text } else { format!("{text}: {cause}") })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_cause_is_printed_once() {
        let error = anyhow::anyhow!("refused").context("cannot connect: refused").context("transport error");
        assert_eq!(causes(&*error).count(), 2);
        assert_eq!(error_chain(&*error), "transport error: cannot connect: refused");
    }
}
