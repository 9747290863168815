//! What an operator sees of an overload.
