//! The macros report each mistake with a hint on what to write instead.
//!
//! `TRYBUILD=overwrite cargo test --workspace --test macros -- --ignored` updates the expected
//! messages.

#[test]
#[ignore = "takes long: checks noex again, in another build folder"]
fn each_mistake_is_reported_with_a_hint() {
    trybuild::TestCases::new().compile_fail("macros/ui/*.rs");
}
