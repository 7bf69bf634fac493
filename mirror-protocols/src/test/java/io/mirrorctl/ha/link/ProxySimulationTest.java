package io.mirrorctl.ha.link;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.planted.PlantedBug;
import io.mirrorctl.planted.PlantedClasses;
import java.io.IOException;
import java.util.List;
import java.util.Objects;
import java.util.Optional;
import java.util.function.BiFunction;
import java.util.stream.LongStream;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.params.ParameterizedTest;
import org.junit.jupiter.params.provider.MethodSource;

/** Lives of {@link ProxyWorld}. {@code -Dproxy.seed=NUMBER} runs one alone. */
class ProxySimulationTest {
  private static final int LIVES = Integer.getInteger("proxy.lives", 5);

  @Test
  void noOldWriteLandsBehindANewerOneWhateverBecomesOfTheInterlink() throws IOException {
    Long one = Long.getLong("proxy.seed");
    for (long seed = 0; seed < LIVES; seed++) {
      new ProxyWorld(one == null ? seed : one).run();
    }
  }

  @Tag("nightly")
  @Test
  void noOldWriteLandsBehindANewerOneInThousandsOfLives() throws IOException {
    for (long seed = 1000; seed < 4000; seed++) {
      new ProxyWorld(seed).run();
    }
  }

  /**
   * A bug, and where it was found.
   *
   * @param seed of the first life that is tried
   */
  record Sought(PlantedBug bug, long seed) {
    @Override
    public String toString() {
      return bug.name();
    }
  }

  static List<Sought> bugs() {
    return List.of(
        bug(
            "the master does not count how old the other head's word is",
            "ha/ReceivedCommands",
            "long since = link.nanosSince(ping);",
            "long since = 0;",
            7),
        bug(
            "the other head does not wait until the master cannot begin any more",
            "ha/ForwardedCommands",
            "long left = until - env.ticker().read(); left > 0;",
            "long left = 0; left > 0;",
            97),
        bug(
            "the master begins what has waited for too long",
            "ha/ReceivedCommands",
            "(begun || mayWaitFor() > 0)",
            "(begun || countsFor() > 0)",
            1));
  }

  private static Sought bug(String name, String file, String right, String wrong, long seed) {
    var bug = new PlantedBug(name, "", List.of(), Optional.empty());
    return new Sought(bug.with(file, right, wrong), seed);
  }

  @Tag("slow")
  @ParameterizedTest
  @MethodSource("bugs")
  void aMissingRuleIsNoticed(Sought sought) throws Exception {
    BiFunction<String, Long, String> lives =
        new PlantedClasses(sought.bug()).lives(ProxyLife.class);

    Optional<String> found =
        LongStream.range(sought.seed(), sought.seed() + 10L * LIVES)
            .mapToObj(seed -> lives.apply("", seed))
            .filter(Objects::nonNull)
            .findFirst();

    assertThat(found).hasValueSatisfying(what -> assertThat(what).contains("lands behind"));
  }
}
