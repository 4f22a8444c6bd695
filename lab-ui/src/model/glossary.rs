//! The words of the glossary that explain themselves on the page.
