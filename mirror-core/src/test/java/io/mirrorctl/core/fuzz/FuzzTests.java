package io.mirrorctl.core.fuzz;

import java.time.Duration;
import java.util.List;
import java.util.Random;
import java.util.stream.Stream;
import org.junit.jupiter.api.DynamicTest;

/**
 * Runs the fuzz targets of a test class as tests. Each test replays its corpus and then briefly
 * tries mutations of it. With {@code -Pfuzz -Dfuzz.seconds=N}, Jazzer performs a coverage-guided
 * search for new inputs and adds them to the corpus. {@code -Dfuzz.target=NAME} runs only one
 * target.
 */
public final class FuzzTests {
  /** The time spent on new inputs for one target. */
  private static final Duration MUTATION_TIME = Duration.ofMillis(500);

  private FuzzTests() {}

  /** Returns one test for each target. See {@link FuzzTarget}. */
  public static Stream<DynamicTest> of(Class<?> type) {
    String only = System.getProperty("fuzz.target");
    return FuzzTarget.of(type).stream()
        .filter(target -> only == null || only.equals(target.name()))
        .map(target -> DynamicTest.dynamicTest(target.name(), () -> run(target)));
  }

  private static void run(FuzzTarget target) throws Exception {
    Corpus corpus = Corpus.of(target);
    corpus.inputs().forEach(input -> check(target, input));
    Integer seconds = Integer.getInteger("fuzz.seconds");
    if (seconds == null) {
      runMutations(target, corpus.inputs());
    } else {
      Jazzer.run(target, corpus, seconds);
    }
  }

  private static void runMutations(FuzzTarget target, List<byte[]> known) {
    var random = new Random(target.name().hashCode()); // The inputs are the same in every build.
    long end = System.nanoTime() + MUTATION_TIME.toNanos();
    while (System.nanoTime() < end) {
      check(target, Mutation.of(known.get(random.nextInt(known.size())), random));
    }
  }

  private static void check(FuzzTarget target, byte[] input) {
    try {
      target.check(input);
    } catch (RuntimeException | Error e) {
      throw new AssertionError(
          "%s fails; for its corpus: %s".formatted(target.name(), Corpus.line(input)), e);
    }
  }
}
