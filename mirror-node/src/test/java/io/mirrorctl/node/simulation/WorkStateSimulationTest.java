package io.mirrorctl.node.simulation;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.catchIOException;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.volume.state.WorkState;
import java.io.IOException;
import java.time.Duration;
import java.util.Optional;
import java.util.concurrent.atomic.AtomicInteger;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.CsvSource;

/** Compares what a failed grow says about its work with what happens afterwards. */
@SimulatesNodes
class WorkStateSimulationTest {
  private final SimulatedVolumes world = SimulatedVolumes.cluster(Seeds.first(), 2);

  @ParameterizedTest
  @CsvSource({"1, ENDED, 1", "2, CONTINUES, 2"})
  void aGrowThatLosesAPool(int recordChanges, WorkState expected, int factor) throws IOException {
    world.setReplaceAfter(Optional.empty());
    var _ = world.create("v");
    // The first change records the owner, and the second one the size.
    var changes = new AtomicInteger();
    world.setRecordListener(() -> {
      if (changes.incrementAndGet() == recordChanges) {
        world.pool("h2:p").setReachable(false);
      }
    });

    IOException failure =
        catchIOException(() ->
            world.execute(node -> node.volumes().grow("v", 2 * SimulatedVolumes.SIZE, false)));

    assertThat(WorkState.of(failure)).contains(expected);
    world.heal();
    world.awaitInSync("v");
    world.run(Duration.ofSeconds(20));
    assertThat(world.status("v").orElseThrow().sizeSectors() * 512)
        .isEqualTo(factor * SimulatedVolumes.SIZE);
  }
}
