//! Support for tests that need something that not every machine allows, such as network namespaces.
//! On other machines they print `NOT RUN`.

use std::io::Write;

/// If this is 1, tests fail when they can't get a namespace that they need.
const DEMAND: &str = "NOEX_REQUIRE_NAMESPACES";

/// Returns the value in `made`, such as a namespace, or `None` if the machine did not allow it. The
/// message about this is printed directly to standard error, because the test harness hides the
/// output of tests that pass. `needs` is what the test needs.
///
/// # Panics
/// If the machine did not allow it, but the environment requires it.
pub(crate) fn allowed<T>(made: Result<T, String>, needs: &str) -> Option<T> {
    available(made, needs, DEMAND)
}

/// Like [`allowed`], for something that the variable `demand` can require.
pub(crate) fn available<T>(made: Result<T, String>, needs: &str, demand: &str) -> Option<T> {
    let error = match made {
        Ok(made) => return Some(made),
        Err(error) => error,
    };
    assert!(
        std::env::var_os(demand).is_none_or(|value| value != "1"),
        "this test needs {needs}: {error}"
    );
    let written = writeln!(
        std::io::stderr(),
        "NOT RUN: this test needs {needs}: {error}"
    );
    written.unwrap();
    None
}
