//! The parts of the picture that a lesson has chosen.

use lab_protocol::state::LabState;
use lab_protocol::{LessonDetail, MemberNo, PicturePart};

/// The parts of the picture in the free lab, in drills and in recordings.
pub const USUAL_PARTS: [PicturePart; 4] =
    [PicturePart::Entries, PicturePart::Requests, PicturePart::Quorum, PicturePart::Timeline];

/// Returns whether the lesson names the parts of its picture. Otherwise the picture has
/// [`USUAL_PARTS`].
pub fn are_chosen(state: &LabState) -> bool {
    state.lesson_details.iter().any(|detail| matches!(detail, LessonDetail::Shows(_)))
}

/// Returns whether the picture has this part.
pub fn shows(state: &LabState, part: PicturePart) -> bool {
    match are_chosen(state) {
        true => state.lesson_details.contains(&LessonDetail::Shows(part)),
        false => USUAL_PARTS.contains(&part),
    }
}

/// Returns whether the members are the subject of the lesson, and not its clients or another thing.
pub fn are_of_members(state: &LabState) -> bool {
    use PicturePart::{Backups, Entries, Keys, Logs, Quorum, Timeline, Traffic, Zones};
    [Backups, Entries, Keys, Logs, Quorum, Timeline, Traffic, Zones]
        .into_iter()
        .any(|part| shows(state, part))
}

/// Returns the label of a zone.
pub fn zone_label(name: &str) -> String {
    match name {
        "large_rack" => "large rack".into(),
        "small_rack" => "small rack".into(),
        _ => format!("Zone {name}"),
    }
}

/// Returns the names and the members of the zones, if the lesson shows them.
pub fn zones(state: &LabState) -> impl Iterator<Item = (&str, &[MemberNo])> {
    state.lesson_details.iter().filter_map(|detail| match detail {
        LessonDetail::Zone(name, members) if shows(state, PicturePart::Zones) => {
            Some((name.as_str(), members.as_slice()))
        }
        _ => None,
    })
}
