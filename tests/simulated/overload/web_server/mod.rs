//! The limit of the starter's web server, in front of entities that are too slow.

mod limit;
mod shop;

mod hot_product;
mod small_pool;

#[test]
fn the_limit_is_that_of_the_starter() {
    assert_eq!(
        include_str!("limit.rs"),
        include_str!("../../../../noex-cli/template/src/limit.rs")
    );
}
