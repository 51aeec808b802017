// Package strict runs random simulations that are checked by one rule, with no exceptions: every node ends with the last
// change of every key.
//
// The faults are chosen so that the rule must hold. No disk is lost, every node returns in the end, and no two changes of a
// key are concurrent. The oracle knows only the calls that succeeded, and reads only the models. If a run fails although
// the engine keeps its promises, narrow the scenario. Never add an exception.
package strict
