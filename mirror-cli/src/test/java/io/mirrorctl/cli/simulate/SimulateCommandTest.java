package io.mirrorctl.cli.simulate;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.cli.command.Cli;
import io.mirrorctl.core.SuppressLogging;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

@ExtendWith(SuppressLogging.class) // As in the command; concurrent runs must not share its lock.
class SimulateCommandTest {
  @Tag("slow")
  @Test
  void theCommandReportsWhatWasSimulated() {
    Cli.Run run = Cli.run("simulate", "--seed", 3, "--seeds", 3, "--json");

    assertThat(run.code()).as(run.err()).isZero();
    assertThat(run.json().get("seeds").asInt()).isEqualTo(3);
    assertThat(run.json().get("faults").asInt()).isGreaterThanOrEqualTo(9);
    assertThat(run.json().get("finding").isNull()).isTrue();
  }

  @Tag("slow")
  @Test
  void aSingleRunCanBeTraced() {
    Cli.Run run = Cli.run("simulate", "--profile", "nodes", "--seed", 1, "--trace");

    assertThat(run.code()).as(run.err()).isZero();
    assertThat(run.out().lines()).last().asString().endsWith("all held");
    assertThat(run.out()).contains("FAULT: ", " has the array in use, slot ");
  }

  @Test
  void invalidSimulationOptionsAreReported() {
    assertThat(Cli.run("simulate", "--seeds", 0).err()).contains("at least one run");
    assertThat(Cli.run("simulate", "--profile", "none").err())
        .contains("profiles are nodes, members");
    assertThat(Cli.run("simulate", "--trace", "--seeds", 2).err()).contains("omit --seeds");
  }
}
