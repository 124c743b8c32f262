//! Checks of requests, commands and readiness, and the experiment that is written without a file.
