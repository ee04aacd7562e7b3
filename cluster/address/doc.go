// Package address is the leader's allocator for networks that span nodes. Tasks
// and standalone containers get addresses from a network's subnets. Services get
// virtual addresses and dynamic host ports.
//
// Invariant: the Allocator holds exactly the allocations in the state, plus those
// of a command in progress. It can be discarded at any time, because Follow
// rebuilds it from the state.
//
//	state --feed--> Follow --> Allocator --Allocate--> addresses for a record
//	   ^                                                   |
//	   `-------------------- a command --------------------'
//
// The package uses no clock and no randomness. The most recently freed address is
// reused last; that order is not stored in the state.
package address
