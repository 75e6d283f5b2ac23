//! A bug in the checker must not take the caller down, who may have recorded for hours.

use std::panic::{AssertUnwindSafe, catch_unwind};

/// Returns a message for the user if the work panics. All that it has built is then dropped.
pub(crate) fn catch<T>(work: impl FnOnce() -> T) -> Result<T, String> {
    catch_unwind(AssertUnwindSafe(work)).map_err(|panic| {
        let message = panic.downcast_ref::<String>().map(String::as_str);
        let message = message.or(panic.downcast_ref::<&str>().copied());
        format!(
            "the check panicked ({}): this is a bug in the checker or the model, please report it",
            message.unwrap_or("without a message")
        )
    })
}
