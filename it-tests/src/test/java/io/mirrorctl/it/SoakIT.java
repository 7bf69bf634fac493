package io.mirrorctl.it;

import static io.mirrorctl.it.MemberFiles.mirrorctl;
import static org.assertj.core.api.Assertions.assertThat;

import java.time.Duration;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/**
 * Runs {@code mirrorctl soak} for one minute. For longer runs, use the command directly. When it
 * fails, its output explains how to reproduce the faults and where its files are.
 */
@Tag("slow")
class SoakIT {
  /** A time limit that allows for a heavily loaded machine. */
  private static final Duration LIMIT = Duration.ofMinutes(15);

  @Test
  void nothingIsLostInAMinuteOfLoadAndFaults() {
    var run = mirrorctl("soak", "--minutes", 1, "--verbose").limit(LIMIT).runUnchecked();

    assertThat(run.status()).as(run.toString()).isZero();
    assertThat(run.out()).contains("passed: no data was lost").containsPattern("Faults : [1-9]");
    System.out.println(run.out());
  }
}
