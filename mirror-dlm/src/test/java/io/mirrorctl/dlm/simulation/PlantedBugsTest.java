package io.mirrorctl.dlm.simulation;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.Seeds;
import io.mirrorctl.core.Silent;
import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantedBug.Finding;
import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Optional;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;

@Tag("slow")
@ExtendWith(Silent.class)
class PlantedBugsTest {
  /** Of each profile, in which a bug is looked for anew. */
  private static final long SEEDS = Long.getLong("planted.seeds", 40);

  /** Of the profile that showed it last: some bugs show in one of a hundred lives. */
  private static final long AGAIN = 600;

  /**
   * In the life that found it last; if the product has changed since, maybe in another of that
   * kind, whose row is printed.
   */
  private static boolean isFoundAgain(PlantedBug bug, Finding last) {
    try {
      var lives = new PlantedLives(bug);
      if (lives.find(last.profile(), last.seed()).isPresent()) {
        return true;
      }
      Optional<Finding> other = lives.first(last.profile(), AGAIN);
      System.out.println(Scoreboard.row(bug, other));
      return other.isPresent();
    } catch (IOException | ReflectiveOperationException e) {
      throw new AssertionError(bug.name(), e);
    }
  }

  @Test
  void everyBugHasItsPlaceInTheSource() {
    assertThat(PlantedBugs.ALL)
        .allSatisfy(bug ->
            assertThat(bug.files()).allSatisfy(file -> assertThat(bug.source(file)).isNotEmpty()));
  }

  /** Each bug has its own copy of all classes, and a host has Linux AIO for some 30 of them. */
  @Test
  void aLifeTakesNoLinuxAioFromOthers() throws Exception {
    long before = aioContexts();
    Optional<Finding> _ = new PlantedLives(PlantedBugs.ALL.getFirst()).find("disks", 1);
    assertThat(aioContexts()).isEqualTo(before);
  }

  private static long aioContexts() throws IOException {
    try (Stream<String> mapped = Files.lines(Path.of("/proc/self/maps"))) {
      return mapped.filter(line -> line.contains("/[aio]")).count();
    }
  }

  @Test
  void theSimulationFindsAllThatItHasFound() throws Exception {
    Scoreboard scoreboard = Scoreboard.read();
    List<PlantedBug> missed =
        PlantedBugs.ALL.parallelStream()
            .filter(bug -> Seeds.has(bug.name()))
            .filter(
                bug -> scoreboard.life(bug).filter(last -> !isFoundAgain(bug, last)).isPresent())
            .toList();
    assertThat(missed).isEmpty();
  }

  /** Looks anew for all of them, or for those of a name, and writes the table. */
  @Test
  @Tag("nightly")
  void theScoreboard() throws Exception {
    Pattern wanted = Pattern.compile(System.getProperty("planted.bugs", ".*"));
    Scoreboard scoreboard = Scoreboard.read();
    List<String> profiles = Profile.ALL.stream().map(Profile::name).toList();
    for (PlantedBug bug : PlantedBugs.ALL) {
      if (wanted.matcher(bug.name()).matches()) {
        Optional<Finding> finding =
            bug.harmless().isPresent()
                ? Optional.empty()
                : new PlantedLives(bug).first(profiles, SEEDS);
        scoreboard.put(bug, finding);
      }
    }
  }
}
