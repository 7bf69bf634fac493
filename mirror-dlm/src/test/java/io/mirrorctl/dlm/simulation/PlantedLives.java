package io.mirrorctl.dlm.simulation;

import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantedBug.Finding;
import io.mirrorctl.planted.PlantedClasses;
import java.io.IOException;
import java.util.List;
import java.util.Optional;
import java.util.function.BiFunction;
import java.util.stream.LongStream;

/** Lives in which the product has a bug. */
final class PlantedLives {
  private final BiFunction<String, Long, String> lives;

  PlantedLives(PlantedBug bug) throws IOException, ReflectiveOperationException {
    lives = new PlantedClasses(bug).lives(PlantedLife.class);
  }

  /** What does not hold in this life, but does without the bug. */
  Optional<Finding> find(String profile, long seed) {
    return Optional.ofNullable(lives.apply(profile, seed))
        .filter(_ -> new PlantedLife().apply(profile, seed) == null)
        .map(what -> new Finding(profile, seed, what));
  }

  /** In the first life of a profile that shows it; runs no later one, and none beside it. */
  Optional<Finding> first(String profile, long limit) {
    return LongStream.rangeClosed(1, limit)
        .mapToObj(seed -> find(profile, seed))
        .flatMap(Optional::stream)
        .findFirst();
  }

  /** In one of the lives of these profiles, with the lowest seed from 1 to the limit. */
  Optional<Finding> first(List<String> profiles, long limit) {
    return LongStream.range(0, limit * profiles.size())
        .parallel()
        .mapToObj(
            life -> find(profiles.get((int) (life % profiles.size())), 1 + life / profiles.size()))
        .flatMap(Optional::stream)
        .findFirst();
  }
}
