package io.mirrorctl.it;

import static io.mirrorctl.it.MemberFiles.mirrorctl;
import static org.assertj.core.api.Assertions.assertThat;

import java.time.Duration;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;

/**
 * A minute of {@code mirrorctl soak}. Longer runs are made by the command itself; what it prints
 * when it fails tells how to repeat the faults, and where everything is.
 */
@Tag("slow")
class SoakIT {
  /** For a machine with much else to do. */
  private static final Duration LIMIT = Duration.ofMinutes(15);

  @Test
  void nothingIsLostInAMinuteOfLoadAndFaults() {
    var run = mirrorctl("soak", "--minutes", 1, "--verbose").limit(LIMIT).runToAnyEnd();

    assertThat(run.status()).as(run.toString()).isZero();
    assertThat(run.out()).contains("passed: no data was lost").containsPattern("Faults : [1-9]");
    System.out.println(run.out());
  }
}
