package io.mirrorctl.cluster.simulation;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantsBugs;
import io.mirrorctl.planted.SeedSearch;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.function.BiFunction;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/**
 * Tests the guarantees of fencing by reservations, and that simulation runs detect violations of
 * them.
 */
class ReservedDiskSimulationTest {
  private static final int SEEDS = Integer.getInteger("reserved.seeds", 60);

  private static Optional<String> firstViolation(BiFunction<String, Long, String> simulation) {
    return LongStream.range(0, SEEDS)
        .parallel()
        .mapToObj(seed -> simulation.apply("", seed))
        .filter(Objects::nonNull)
        .findFirst();
  }

  @Test
  void fencedNodesCannotWriteAndOtherNodesCan() {
    assertThat(firstViolation(new ReservedDiskSimulation())).isEmpty();
  }

  static List<PlantedBug> bugs() {
    return List.of(
        bug(
            "a dead node is preempted without aborting its in-flight commands",
            "DiskReservations",
            "\"preempting on\", PREEMPT_ABORT,",
            "\"preempting on\", PREEMPT,"),
        bug(
            "all incarnations of a node share one reservation key",
            "ReservationKey",
            "| (busy ? BUSY_FLAG : 0) | incarnation;",
            "| (busy ? BUSY_FLAG : 0);"),
        bug(
            "the reservation belongs to one node and ends with its registration",
            "DiskReservations",
            "WRITE_EXCLUSIVE_ALL_REGISTRANTS = 5;",
            "WRITE_EXCLUSIVE_ALL_REGISTRANTS = 3;"),
        bug(
            "no node reserves the disk",
            "ReservationFencedDisk",
            "checkRegistered(reservations.reserve(ownKey.encode())); reserved = true;",
            "reserved = true;"));
  }

  private static PlantedBug bug(String name, String file, String original, String replacement) {
    return PlantedBug.of(name, "core/block/" + file, original, replacement);
  }

  @PlantsBugs
  @ParameterizedTest
  @MethodSource("bugs")
  void isFound(PlantedBug bug) throws Exception {
    new SeedSearch(ReservedDiskSimulation.class, "default", SEEDS).assertFinds(bug);
  }
}
