//! A graph of the order of operations. A cycle proves that no order is possible.

use std::collections::VecDeque;

/// Nodes, and arrows from earlier to later nodes. The first nodes are operations. The others are
/// points between operations. If many operations come before a point and many after it, each needs
/// only one arrow.
#[derive(Debug, Default)]
pub(crate) struct Graph {
    /// For each node, the nodes to which its arrows lead.
    after: Vec<Vec<usize>>,
}

impl Graph {
    pub(crate) fn new(nodes: usize) -> Self {
        Self { after: vec![Vec::new(); nodes] }
    }

    /// Adds a node and returns it.
    pub(crate) fn add_node(&mut self) -> usize {
        self.after.push(Vec::new());
        self.after.len() - 1
    }

    /// Adds an arrow: `first` comes before `second`.
    pub(crate) fn add_arrow(&mut self, first: usize, second: usize) {
        self.after[first].push(second);
    }

    /// Returns a short cycle, with its nodes in order; `None` if there is no cycle.
    pub(crate) fn cycle(&self) -> Option<Vec<usize>> {
        /// Maximum number of cycles to compare. Each is the shortest one through some node.
        const MAX_CYCLES: usize = 100;
        let marked = self.mark_cycles();
        let starts = (0..self.after.len()).filter(|node| marked[*node]);
        let cycles = starts.filter_map(|node| self.shortest_through(node, &marked));
        cycles.take(MAX_CYCLES).min_by_key(Vec::len)
    }

    /// Marks the nodes of cycles and of the paths between cycles.
    ///
    /// At first all nodes are marked. Then every node without a marked predecessor is unmarked,
    /// until each marked node has one. After that, the same is done for successors.
    fn mark_cycles(&self) -> Vec<bool> {
        let mut before = vec![Vec::new(); self.after.len()];
        for (node, after) in self.after.iter().enumerate() {
            for next in after {
                before[*next].push(node);
            }
        }
        let mut marked = vec![true; self.after.len()];
        for (arrows, opposite) in [(&self.after, &before), (&before, &self.after)] {
            let mut arrows_to: Vec<usize> = opposite
                .iter()
                .map(|nodes| nodes.iter().filter(|node| marked[**node]).count())
                .collect();
            let mut free: Vec<usize> = (0..arrows_to.len())
                .filter(|node| marked[*node] && arrows_to[*node] == 0)
                .collect();
            while let Some(node) = free.pop() {
                marked[node] = false;
                for &next in arrows[node].iter().filter(|next| marked[**next]) {
                    arrows_to[next] -= 1;
                    if arrows_to[next] == 0 {
                        free.push(next);
                    }
                }
            }
        }
        marked
    }

    /// Returns the shortest cycle through `start` that has only marked nodes.
    fn shortest_through(&self, start: usize, marked: &[bool]) -> Option<Vec<usize>> {
        let mut reached_from = vec![None; self.after.len()];
        let mut queue = VecDeque::from([start]);
        while let Some(node) = queue.pop_front() {
            for &next in self.after[node].iter().filter(|next| marked[**next]) {
                if next == start {
                    let mut cycle = vec![node];
                    while let Some(before) = reached_from[cycle[cycle.len() - 1]] {
                        cycle.push(before);
                    }
                    cycle.reverse();
                    return Some(cycle);
                }
                if reached_from[next].is_none() {
                    reached_from[next] = Some(node);
                    queue.push_back(next);
                }
            }
        }
        None
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_shortest_cycle_is_found() {
        let mut graph = Graph::new(6);
        for (first, second) in [(0, 1), (1, 2), (2, 3), (3, 4), (4, 1), (4, 5)] {
            graph.add_arrow(first, second);
        }
        assert_eq!(graph.cycle(), Some(vec![1, 2, 3, 4]));
        graph.add_arrow(3, 2);
        assert_eq!(graph.cycle(), Some(vec![2, 3]));
    }

    #[test]
    fn no_cycle_is_found_in_a_graph_without_cycles() {
        let mut graph = Graph::new(4);
        for (first, second) in [(0, 1), (0, 2), (1, 3), (2, 3), (0, 3)] {
            graph.add_arrow(first, second);
        }
        assert_eq!(graph.cycle(), None);
    }
}
