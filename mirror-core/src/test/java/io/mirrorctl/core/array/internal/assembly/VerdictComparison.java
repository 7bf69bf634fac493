package io.mirrorctl.core.array.internal.assembly;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.array.ArrayException;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.Callable;

/** Compares the outcomes of released and current code, and counts the kinds of outcome. */
public final class VerdictComparison {
  public static final int CASES = Integer.getInteger("test.cases", 300_000);

  private final Map<String, Integer> counts = new TreeMap<>();

  /** Creates a comparison in which each of the given texts must occur in some outcome. */
  public VerdictComparison(String... kinds) {
    for (String kind : kinds) {
      counts.put(kind, 0);
    }
  }

  public void compare(long seed, Callable<?> released, Callable<?> current) throws Exception {
    String expected = outcome(released);
    assertThat(outcome(current)).as("seed %d", seed).isEqualTo(expected);
    counts.replaceAll((kind, count) -> expected.contains(kind) ? count + 1 : count);
  }

  public void assertAllKindsOccurred() {
    counts.forEach((kind, count) -> System.out.printf("%8d %s%n", count, kind));
    assertThat(counts).doesNotContainValue(0);
  }

  private static String outcome(Callable<?> code) throws Exception {
    try {
      return "allowed " + code.call();
    } catch (ArrayException e) {
      return "%s %s %s".formatted(e.reason(), ArrayException.remedyOf(e), e.getMessage());
    }
  }
}
