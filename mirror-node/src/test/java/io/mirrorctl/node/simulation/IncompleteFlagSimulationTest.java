package io.mirrorctl.node.simulation;

import static io.mirrorctl.core.pool.PoolContract.assertRefused;
import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.IncompleteArrayException;
import io.mirrorctl.core.array.MirrorArray;
import java.io.IOException;
import java.time.Duration;
import java.util.Collections;
import java.util.List;
import java.util.UUID;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/** Tests the flag of an unfinished rollback in a simulated cluster. */
@Tag("slow")
@SimulatesNodes
class IncompleteFlagSimulationTest {
  private final SimulatedVolumes world = SimulatedVolumes.cluster(1, 3);

  private static MirrorArray arrayOn(SimulatedNodeProcess node) {
    return node.running("v").orElseThrow().mirror();
  }

  private static SimulatedVolumes.Command<Boolean> changingTo(boolean flagged) {
    return node -> {
      if (flagged) {
        arrayOn(node).incomplete().set();
      } else {
        arrayOn(node).incomplete().clear();
      }
      return true;
    };
  }

  /** Returns the state of the flag in each member file and on each node. */
  private List<Boolean> states() {
    return Stream.concat(
            world.pools().stream()
                .flatMap(pool -> pool.disk().files().values().stream())
                .map(file -> (file.peek(4096 + 11, 1)[0] & 0x40) != 0),
            world.nodes().stream().map(node -> arrayOn(node).incomplete().isSet()))
        .toList();
  }

  @Test
  void theSurvivorsCompleteAChangeThatHasReachedAnyMember() throws IOException {
    var _ = world.create("v");
    for (int step = 1; step <= states().size(); step++) {
      interruptChange(true, step);
      interruptChange(false, step);
    }
    world.verify("v");
  }

  /** Kills the changing node as soon as the given number of files and nodes have the new state. */
  private void interruptChange(boolean flagged, int reached) {
    CompletableFuture<?> change = world.submit(world.node(1), changingTo(flagged));
    assertThat(
            world
                .simulation()
                .runUntil(
                    () -> Collections.frequency(states(), flagged) >= reached,
                    Duration.ofMinutes(1)))
        .isTrue();
    assertThat(change).isNotDone();
    world.node(1).process().kill();
    world.heal();
    world.awaitInSync("v");
    assertThat(states()).as("states after step %d", reached).containsOnly(flagged);
  }

  @Test
  void aFlaggedVolumeHealsButDoesNotChange() throws IOException {
    UUID array = world.create("v", "h1:p", "h2:p");
    var _ = world.call(world.node(1), changingTo(true));
    assertRefused(
        "a snapshot of a mixture", node -> node.volumes().snapshots().create("v", "s", false));
    assertRefused("a grow", node -> node.volumes().grow("v", 2 * SimulatedVolumes.SIZE, false));
    assertRefused("a conversion", node -> arrayOn(node).checksums().beginConversion());

    world.pool("h2:p").setReachable(false);
    world.await("the copy is replaced", () -> world.poolsOf(array).contains("h3:p"));
    world.awaitInSync("v");
    world.heal();
    world.awaitTidy();
    world.stopNodes();
    world.heal();
    world.awaitInSync("v");
    assertThat(states()).containsOnly(true);
    assertThatThrownBy(() -> world.verify("v")).isInstanceOf(IncompleteArrayException.class);

    var _ = world.call(world.node(3), changingTo(false));
    world.verifyAndDelete("v");
  }

  private void assertRefused(String what, SimulatedVolumes.Command<?> command) {
    assertThatThrownBy(() -> world.call(world.node(2), command), "%s", what)
        .isInstanceOf(ArrayException.class)
        .hasMessageContaining("rollback");
  }
}
