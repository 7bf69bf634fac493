package io.mirrorctl.dlm.bench;

import java.util.ArrayList;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;

/**
 * A set of operations that are measured in turn, so that variations in the machine's load affect
 * all of them equally.
 */
final class InterleavedMeasurements {
  private final Map<String, Callable<?>> operations = new LinkedHashMap<>();
  private final Map<String, List<Long>> nanos = new LinkedHashMap<>();

  void add(String name, Callable<?> operation) {
    operations.put(name, operation);
    nanos.put(name, new ArrayList<>());
  }

  /** Runs each operation once in each round. */
  void run(int warmUp, int rounds) throws Exception {
    for (int round = -warmUp; round < rounds; round++) {
      for (var operation : operations.entrySet()) {
        long begin = System.nanoTime();
        Object result = operation.getValue().call();
        long elapsed =
            result instanceof Long reportedNanos ? reportedNanos : System.nanoTime() - begin;
        if (round >= 0) {
          nanos.get(operation.getKey()).add(elapsed);
        }
      }
    }
  }

  /** Discards the measurements so far. */
  void clear() {
    nanos.values().forEach(List::clear);
  }

  /** Returns the {@code quantile} quantile in microseconds. */
  double micros(String name, double quantile) {
    List<Long> sorted = nanos.get(name).stream().sorted().toList();
    return sorted.get((int) Math.min(sorted.size() - 1, quantile * sorted.size())) / 1000.0;
  }

  double median(String name) {
    return micros(name, 0.5);
  }
}
