package io.mirrorctl.verdict;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.assertThatThrownBy;
import static org.assertj.core.api.Assertions.catchThrowable;

import io.mirrorctl.verdict.fixture.FailsAlways;
import io.mirrorctl.verdict.fixture.FailsOnce;
import java.io.IOException;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.nio.file.Files;
import java.nio.file.Path;
import java.nio.file.attribute.FileTime;
import java.time.Duration;
import java.time.Instant;
import java.util.concurrent.ExecutionException;
import org.awaitility.core.ConditionTimeoutException;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.io.TempDir;

/** A test that fails by chance ends no build, and a loss always does. */
class SecondRunTest {
  @TempDir private Path directory;
  private final Instant begin = Instant.now().minus(Duration.ofMinutes(1));

  /** As Surefire reports it. */
  private Path report(Class<?> test, Throwable thrown) throws IOException {
    var trace = new StringWriter();
    thrown.printStackTrace(new PrintWriter(trace));
    return Files.writeString(
        directory.resolve("TEST-" + test.getName() + ".xml"),
        """
        <?xml version="1.0" encoding="UTF-8"?>
        <testsuite name="%1$s" tests="2" errors="0" skipped="0" failures="1">
          <testcase name="other" classname="%1$s" time="0.1"/>
          <testcase name="test" classname="%1$s" time="0.1">
            <failure message="some" type="%2$s"><![CDATA[%3$s]]></failure>
            <system-out><![CDATA[<failure>]]></system-out>
          </testcase>
        </testsuite>
        """
            .formatted(test.getName(), thrown.getClass().getName(), trace));
  }

  private void judge() throws Exception {
    SecondRun.judge(directory, begin, "!proof", directory.resolve("target/unsteady"));
  }

  private static Throwable comparison(Object actual, Object expected) {
    return catchThrowable(() -> assertThat(actual).isEqualTo(expected));
  }

  @Test
  void whatPassesTheSecondTimeIsUnsteady() throws Exception {
    report(FailsOnce.class, new IllegalStateException("too early"));

    judge();

    assertThat(directory.resolve("target/unsteady"))
        .hasContent("unsteady: FailsOnce.test: java.lang.IllegalStateException: too early");
  }

  @Test
  void whatFailsAgainIsRed() throws Exception {
    report(FailsAlways.class, new IllegalStateException("first"));

    assertThatThrownBy(this::judge).hasMessageContaining("FailsAlways failed twice");
  }

  @Test
  void aFailureOfAnEarlierBuildIsNone() throws Exception {
    Path report = report(FailsAlways.class, new IllegalStateException("first"));
    Files.setLastModifiedTime(report, FileTime.from(begin.minus(Duration.ofHours(1))));

    judge();

    assertThat(directory.resolve("target/unsteady")).isEmptyFile();
  }

  @Test
  void wrongBytesAreALossInAnyTest() throws Exception {
    report(FailsOnce.class, comparison(new byte[512], new byte[] {1}));

    assertThatThrownBy(this::judge).hasMessageContaining("FailsOnce.test: ", "not repeated");
  }

  @Test
  void muchOutputIsRed() throws Exception {
    Files.write(directory.resolve("Some-output.txt"), new byte[11 << 20]);

    assertThatThrownBy(this::judge).hasMessageContaining("print too much: 11 MiB");
  }

  @Test
  void aFailedCheckIsALossInTestsOfSafetyAlone() throws Exception {
    Throwable check = comparison("granted twice", "granted");
    var inOtherThread = new ExecutionException(check);
    var late = new ConditionTimeoutException("not granted", check);

    assertThat(failure(FailsAlways.class, check).isLoss()).isTrue();
    assertThat(failure(FailsAlways.class, inOtherThread).isLoss()).isTrue();
    assertThat(failure(FailsAlways.class, late).isLoss()).isFalse();
    assertThat(failure(FailsAlways.class, new IOException("no port")).isLoss()).isFalse();
    assertThat(failure(FailsOnce.class, check).isLoss()).isFalse();
  }

  @Test
  void theTestsOfTheBitmapNeedNoTagForThat() throws Exception {
    Class<?> untagged = Class.forName("io.mirrorctl.core.bitmap.BitmapStressTest");

    assertThat(failure(untagged, comparison("bit lost", null)).isLoss()).isTrue();
  }

  private FailedTest failure(Class<?> test, Throwable thrown) throws Exception {
    report(test, thrown);
    return FailedTest.in(directory, begin).stream()
        .filter(failed -> failed.test().equals(test.getName()))
        .findFirst()
        .orElseThrow();
  }

  @Test
  void bytesAreComparedInRuns() {
    byte[] data = new byte[4096];
    data[0] = 1;

    assertThat(comparison(data, new byte[1]))
        .hasMessageContaining("bytes[4096: 01 4095×00]")
        .hasMessageContaining("bytes[1: 00]");
  }
}
