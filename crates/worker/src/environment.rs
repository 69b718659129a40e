//! The environment variables that Lambda defines, on which runtimes and libraries depend.

use std::env;
use std::ffi::OsString;

use chrono::{DateTime, Datelike, Utc};

use crate::event::Source;

/// The longest name of a Lambda function.
const NAME_CHARS_MAX: usize = 64;

/// The name of the function, derived from that of the queue.
pub(crate) fn function_name(source: &Source) -> String {
    source
        .name
        .replace('.', "-")
        .chars()
        .take(NAME_CHARS_MAX)
        .collect()
}

/// The variables for a new process of `command`, except those that the worker's environment sets.
pub(crate) fn lambda_variables(
    command: &[OsString],
    source: &Source,
    now: DateTime<Utc>,
) -> impl Iterator<Item = (&'static str, OsString)> {
    let name = function_name(source);
    let region = inherited("AWS_REGION").unwrap_or_else(|| (&source.region).into());
    let directory = env::current_dir().map_or_else(|_| ".".into(), OsString::from);
    let (year, month, day) = (now.year(), now.month(), now.day());
    let stream = format!(
        "{year}/{month:02}/{day:02}/[$LATEST]{:032x}",
        fastrand::u128(..)
    );
    let variables: [(_, OsString); 16] = [
        // As in a container image, whose command is the last argument of the runtime.
        ("_HANDLER", command.last().cloned().unwrap_or_default()),
        ("AWS_REGION", region.clone()),
        ("AWS_DEFAULT_REGION", region),
        ("AWS_EXECUTION_ENV", "AWS_Lambda_Image".into()),
        ("AWS_LAMBDA_FUNCTION_NAME", (&name).into()),
        ("AWS_LAMBDA_FUNCTION_VERSION", "$LATEST".into()),
        ("AWS_LAMBDA_FUNCTION_MEMORY_SIZE", "1024".into()),
        ("AWS_LAMBDA_INITIALIZATION_TYPE", "on-demand".into()),
        (
            "AWS_LAMBDA_LOG_GROUP_NAME",
            format!("/aws/lambda/{name}").into(),
        ),
        ("AWS_LAMBDA_LOG_STREAM_NAME", stream.into()),
        ("AWS_XRAY_CONTEXT_MISSING", "LOG_ERROR".into()),
        ("AWS_XRAY_DAEMON_ADDRESS", "127.0.0.1:2000".into()),
        ("LAMBDA_TASK_ROOT", directory),
        ("LAMBDA_RUNTIME_DIR", "/var/runtime".into()),
        // Lambda's en_US.UTF-8 is missing from most images.
        ("LANG", "C.UTF-8".into()),
        ("TZ", ":UTC".into()),
    ];
    variables
        .into_iter()
        .filter(|(name, _)| inherited(name).is_none())
}

/// A variable of the worker; `None` if it is empty.
fn inherited(name: &str) -> Option<OsString> {
    env::var_os(name).filter(|value| !value.is_empty())
}
