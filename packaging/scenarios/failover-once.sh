# shellcheck shell=bash disable=SC2154  # try-cluster defines the variables.
# The scenario "failover-once": the recipe of the scenario "failover", with one power cut of the holder.

# shellcheck source=packaging/scenarios/failover.sh
source "$here/scenarios/failover.sh"

failover_once() {
  local host
  set_up_postgresql
  await_standbys
  ! journal h1 | grep ClassNotFoundException || fail "the Java runtime of the package lacks a module"
  host=$(holder)
  expect_new_server "the holder $(describe "$host") loses power" cut_power "$host"
  step "all $(wc -l <"$work/acknowledged") acknowledged commits are stored"
}
