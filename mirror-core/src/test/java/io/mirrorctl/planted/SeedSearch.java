package io.mirrorctl.planted;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.planted.PlantedBugDetectionTable.Run;
import java.io.IOException;
import java.util.Arrays;
import java.util.List;
import java.util.Optional;
import java.util.function.BiFunction;
import java.util.function.Predicate;
import java.util.stream.IntStream;

/**
 * A search for a simulation run that detects a planted bug. It tries the recorded run first. A
 * change to the product can alter what a seed does, so it then tries other seeds of that profile.
 * For a bug without a recorded run, it tries all profiles in turn.
 *
 * @param simulation takes a profile and a seed, and returns the violation, or null if there is none
 * @param maxRuns the number of runs after which the search fails
 */
public record SeedSearch(
    Class<? extends BiFunction<String, Long, String>> simulation,
    List<String> profiles,
    int maxRuns) {

  /** Creates a search in a single profile. */
  public SeedSearch(
      Class<? extends BiFunction<String, Long, String>> simulation, String profile, int maxRuns) {
    this(simulation, List.of(profile), maxRuns);
  }

  /**
   * Asserts that some run fails with the bug and passes without it.
   *
   * @param symptoms if any are given, the violation must contain one of them
   */
  public void assertFinds(PlantedBug bug, String... symptoms)
      throws IOException, ReflectiveOperationException {
    Optional<Run> recorded =
        PlantedBugDetectionTable.recordedRun(bug).filter(run -> profiles.contains(run.profile()));
    if (PlantedBug.DRY_RUN) {
      bug.checkPatches();
      PlantedBugDetectionTable.report(bug, recorded.orElse(new Run(profiles.getFirst(), 0)));
      return;
    }
    BiFunction<String, Long, String> faulty = PlantedClasses.simulation(bug, simulation);
    Predicate<Run> detects =
        run -> {
          String violation = faulty.apply(run.profile(), run.seed());
          return violation != null
              && (symptoms.length == 0 || Arrays.stream(symptoms).anyMatch(violation::contains));
        };
    List<String> searched = recorded.map(run -> List.of(run.profile())).orElse(profiles);
    Run found =
        recorded
            .filter(detects)
            .or(() -> first(searched, detects))
            .orElseThrow(() ->
                new AssertionError(
                    "%d runs of %s do not detect the planted bug \"%s\"; improve the simulation"
                        .formatted(maxRuns, searched, bug)));

    assertThat(PlantedClasses.control(simulation).apply(found.profile(), found.seed()))
        .as("violation in %s without the planted bug", found)
        .isNull();
    PlantedBugDetectionTable.report(bug, found);
  }

  private Optional<Run> first(List<String> searched, Predicate<Run> detects) {
    return IntStream.range(0, maxRuns)
        .mapToObj(i -> new Run(searched.get(i % searched.size()), i / searched.size()))
        .filter(detects)
        .findFirst();
  }
}
