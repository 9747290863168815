//! More entities are wanted than fit into the memory.
