//! A catalog of messages: English texts and their translations.
