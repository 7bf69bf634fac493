package io.mirrorctl.cluster.simulation;

import static org.assertj.core.api.Assertions.assertThat;
import static org.assertj.core.api.Assertions.catchThrowableOfType;

import io.mirrorctl.cluster.simulation.RebuiltMemberChecker.Copy;
import java.nio.ByteBuffer;
import java.util.List;
import java.util.UUID;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;

class RebuiltMemberCheckerTest {
  private static Copy copy(int version, boolean writeMostly) {
    return new Copy(
        new UUID(0, version), writeMostly, ByteBuffer.wrap(new byte[] {(byte) version}));
  }

  /** Returns which of the versions 1 to 3 the checker accepts on a rebuilt member. */
  private static IntStream accepted(Copy... sources) {
    return IntStream.rangeClosed(1, 3)
        .filter(version ->
            catchThrowableOfType(
                    AssertionError.class,
                    () ->
                        RebuiltMemberChecker.check(
                            0, List.of(sources), List.of(copy(version, false))))
                == null);
  }

  @Test
  void onlyOneOfTwoDifferingSourcesIsAccepted() {
    assertThat(accepted(copy(1, false), copy(2, false))).singleElement().isIn(1, 2);
  }

  @Test
  void theCopyOfAWriteMostlyMemberIsAcceptedOnlyIfThereIsNoOther() {
    assertThat(accepted(copy(1, true), copy(2, false))).containsExactly(2);
    assertThat(accepted(copy(1, false), copy(2, true))).containsExactly(1);
    assertThat(accepted(copy(1, true))).containsExactly(1);
  }

  @Test
  void dataWithoutASourceIsRejected() {
    assertThat(accepted()).isEmpty();
  }
}
