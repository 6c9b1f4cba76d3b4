//! Interns *shapes*: pairs of a precondition and a postcondition.
//!
//! Most problems are created while a counterexample is shrunk, and have few states. For these,
//! every possible shape has a fixed position in an array, and no hashing is needed. With many
//! states, a hash table holds only the shapes that occur.

use super::NONE;
use crate::hash::Table;
use crate::key::StateId;
use crate::{Postcondition, Precondition};

/// The maximum number of states for which an array is used instead of a hash table.
const FEW_STATES: usize = 8;

/// The number assigned to each shape.
#[derive(Debug, Default)]
pub(super) struct ShapeNumbers {
    states: usize,
    /// The numbers in an array, if there are few states. See [`Self::index`].
    few: Vec<u32>,
    many: Table<(Precondition<StateId>, Postcondition<StateId>), u32>,
}

impl ShapeNumbers {
    /// Resets the table for a problem with `states` distinct states.
    pub(super) fn renew(&mut self, states: usize) {
        self.states = states;
        self.many.clear();
        self.few.clear();
        if states <= FEW_STATES {
            self.few.resize((2 * states + 1) * (states + 1), NONE);
        }
    }

    /// Returns the number of a shape. A shape that has no number yet gets the number `next`.
    pub(super) fn number(
        &mut self,
        need: Precondition<StateId>,
        leave: Postcondition<StateId>,
        next: u32,
    ) -> u32 {
        let index = self.index(need, leave);
        let number = match index.and_then(|index| self.few.get_mut(index)) {
            Some(number) => number,
            None => self.many.entry((need, leave)).or_insert(NONE),
        };
        if *number == NONE {
            *number = next;
        }
        *number
    }

    /// Returns the index of a shape in the array. Returns `None` if the shape is [`Precondition::Unclear`]
    /// or [`Postcondition::Unclear`].
    fn index(&self, need: Precondition<StateId>, leave: Postcondition<StateId>) -> Option<usize> {
        // The array has a row for each precondition, and a column for each postcondition.
        let need = match need {
            Precondition::Nothing => 0,
            Precondition::Exactly(state) => 1 + state as usize,
            Precondition::AnythingBut(state) => 1 + self.states + state as usize,
            Precondition::Unclear => return None,
        };
        let leave = match leave {
            Postcondition::Unchanged => 0,
            Postcondition::Always(state) => 1 + state as usize,
            Postcondition::Unclear => return None,
        };
        Some(need * (self.states + 1) + leave)
    }
}

#[cfg(test)]
mod tests {
    use super::{FEW_STATES, ShapeNumbers};
    use crate::key::StateId;
    use crate::{Postcondition, Precondition};

    #[test]
    fn every_shape_has_a_number_of_its_own() {
        let mut numbers = ShapeNumbers::default();
        for states in [1, 2, FEW_STATES, FEW_STATES + 1, 1] {
            numbers.renew(states);
            let each = 0..states as u32;
            let needs = each
                .clone()
                .flat_map(|state| [Precondition::Exactly(state), Precondition::AnythingBut(state)]);
            let needs: Vec<Precondition<StateId>> = needs.chain([Precondition::Nothing]).collect();
            let leaves: Vec<Postcondition<StateId>> =
                each.map(Postcondition::Always).chain([Postcondition::Unchanged]).collect();

            for again in [false, true] {
                let all =
                    needs.iter().flat_map(|need| leaves.iter().map(move |leave| (need, leave)));
                for (next, (need, leave)) in (0..).zip(all) {
                    // In the second pass every shape is known, so it keeps its number whatever is offered.
                    let offered = if again { u32::MAX - 1 } else { next };
                    assert_eq!(numbers.number(*need, *leave, offered), next, "{need:?} {leave:?}");
                }
            }
        }
    }
}
