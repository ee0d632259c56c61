//! `Debug` for types that hold closures, handles or secrets.

/// Implements `Debug` with the type's name and only the listed fields.
#[macro_export]
macro_rules! debug_with {
    ($type:ident { $($field:ident),* }) => {
        impl ::std::fmt::Debug for $type {
            fn fmt(&self, f: &mut ::std::fmt::Formatter<'_>) -> ::std::fmt::Result {
                f.debug_struct(stringify!($type))$(.field(stringify!($field), &self.$field))*.finish_non_exhaustive()
            }
        }
    };
}
