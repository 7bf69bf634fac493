package io.mirrorctl.tiers;

import static java.nio.charset.StandardCharsets.ISO_8859_1;
import static java.nio.file.StandardOpenOption.APPEND;
import static java.nio.file.StandardOpenOption.CREATE;

import com.google.common.base.Splitter;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.support.descriptor.ClassSource;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;

/**
 * A listener that records the CPU time of each test class and method for {@code .ci/reports}. The
 * elapsed time says little about a test's cost, because several test processes share the cores.
 *
 * <p>A row has three tab-separated columns: the CPU time and the elapsed time in milliseconds, and
 * {@code Class} or {@code Class#method}. The CPU time includes the child processes that have been
 * waited for, but neither daemons nor containers.
 */
public final class CpuTimeRecorder implements TestExecutionListener {
  private static final Path REPORT = Path.of("target/surefire-reports/times.tsv");
  private static final Duration CLOCK_TICK = Duration.ofMillis(10);

  private record Start(String name, Duration cpuTime, long nanos) {}

  private final Map<TestIdentifier, Start> starts = new ConcurrentHashMap<>();

  @Override
  public void executionStarted(TestIdentifier test) {
    name(test).ifPresent(name -> starts.put(test, new Start(name, cpuTime(), System.nanoTime())));
  }

  @Override
  public void executionFinished(TestIdentifier test, TestExecutionResult result) {
    Start start = starts.remove(test);
    if (start == null) {
      return;
    }
    String row =
        "%d\t%d\t%s\n"
            .formatted(
                cpuTime().minus(start.cpuTime()).toMillis(),
                Duration.ofNanos(System.nanoTime() - start.nanos()).toMillis(),
                start.name());
    try {
      Files.createDirectories(REPORT.getParent());
      Files.writeString(REPORT, row, CREATE, APPEND); // The test processes share the report.
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  /** Returns the name of a top-level class or a method. Invocations count towards their method. */
  private static Optional<String> name(TestIdentifier test) {
    String type = test.getUniqueIdObject().getLastSegment().getType();
    return test.getSource()
        .map(source ->
            switch (source) {
              case ClassSource of when type.equals("class") -> of.getClassName();
              case MethodSource of when !type.matches("dynamic-.*|.*-invocation") ->
                  of.getClassName() + "#" + of.getMethodName();
              default -> null;
            });
  }

  /** Returns the user and system time of this process and of the children that it has reaped. */
  private static Duration cpuTime() {
    try {
      String stat = Files.readString(Path.of("/proc/self/stat"), ISO_8859_1);
      // These are the fields 14 to 17. The second field is the name, which may contain spaces.
      return CLOCK_TICK.multipliedBy(
          Splitter.on(' ')
              .splitToStream(stat.substring(stat.lastIndexOf(')') + 2))
              .skip(11)
              .limit(4)
              .mapToLong(Long::parseLong)
              .sum());
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }
}
