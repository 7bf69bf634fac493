package io.mirrorctl.cluster.simulation;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.SuppressLogging;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantedClasses;
import io.mirrorctl.planted.PlantsBugs;
import io.mirrorctl.planted.SeedSearch;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Optional;
import java.util.regex.Pattern;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/**
 * Plants bugs in shared arrays, and checks that {@link WholeClusterSimulation} or a test detects
 * each. Two thirds of them run in {@link PlantedBugsSecondThirdTest} and {@link
 * PlantedBugsLastThirdTest}, because a single process would finish minutes after all others.
 */
@ExtendWith(SuppressLogging.class)
class PlantedBugsTest {
  /** The rarest bugs appear in one of several hundred runs of their profile. */
  private static final SeedSearch SEARCH =
      new SeedSearch(
          PlantedBugRun.class,
          SimulationProfile.ALL.stream().map(SimulationProfile::name).toList(),
          1000);

  @Test
  void everyBugMatchesTheSource() {
    assertThat(PlantedBugs.ALL)
        .allSatisfy(bug ->
            assertThat(bug.files()).allSatisfy(file -> assertThat(bug.source(file)).isNotEmpty()));
  }

  /**
   * A bug can have its own copy of the AIO engine, and a host has enough Linux AIO capacity for
   * only about 30 copies.
   */
  @Tag("slow")
  @Test
  void aSimulationRunConsumesNoLinuxAioCapacity() throws Exception {
    long before = aioContexts();
    String _ =
        PlantedClasses.simulation(PlantedClasses.SMALL_AIO_CONTEXT, PlantedBugRun.class)
            .apply("disks", 1L);
    assertThat(aioContexts()).isEqualTo(before);
  }

  private static long aioContexts() throws IOException {
    try (Stream<String> mapped = Files.lines(Path.of("/proc/self/maps"))) {
      return mapped.filter(line -> line.contains("/[aio]")).count();
    }
  }

  /** Returns every third bug, starting at this index. */
  static Stream<PlantedBug> third(int first) {
    return IntStream.iterate(first, i -> i < PlantedBugs.ALL.size(), i -> i + 3)
        .mapToObj(PlantedBugs.ALL::get);
  }

  /** {@code -Dplanted.bugs=REGEX} selects bugs by name, from all thirds. */
  static Stream<PlantedBug> bugs() {
    String names = System.getProperty("planted.bugs", "");
    Pattern wanted = Pattern.compile(names);
    return names.isEmpty()
        ? third(0)
        : PlantedBugs.ALL.stream().filter(bug -> wanted.matcher(bug.name()).find());
  }

  @PlantsBugs
  @ParameterizedTest
  @MethodSource("bugs")
  void isFound(PlantedBug bug) throws Exception {
    assertFound(bug);
  }

  static void assertFound(PlantedBug bug) throws Exception {
    Optional<DirectedCheck> check = DirectedCheck.of(bug);
    if (check.isPresent()) {
      bug.assertFoundBy(check.get().test(), check.get().symptom());
    } else {
      SEARCH.assertFinds(bug);
    }
  }
}
