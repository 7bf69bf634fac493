package io.mirrorctl.core.array;

import static org.assertj.core.api.Assertions.assertThatThrownBy;

import com.google.common.collect.Lists;
import io.mirrorctl.core.TestTimeout;
import io.mirrorctl.core.array.TakeoverRun.Operation;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.block.ForwardingDevice;
import io.mirrorctl.core.format.BitmapHeaderCodec;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.tiers.Repetition;
import java.io.IOException;
import java.nio.ByteBuffer;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.function.UnaryOperator;
import org.junit.jupiter.api.Tag;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.Timeout;

/** Runs {@link TakeoverRun} over all short workloads of two nodes. */
@Tag("slow")
class TakeoverPointsTest {

  private static List<List<Operation>> workloads(int operations) {
    return Lists.cartesianProduct(
        Collections.nCopies(operations, Arrays.asList(Operation.values())));
  }

  private static void killEverywhere(int operations) throws Exception {
    List<DiskImage> created = TakeoverRun.created();
    long deaths = 0;
    for (int length = 1; length <= operations; length++) {
      for (List<Operation> workload : workloads(length)) {
        deaths += TakeoverRun.killAtEveryPoint(created, workload, UnaryOperator.identity());
      }
    }
    System.out.printf("two nodes, up to %d operations: %d deaths%n", operations, deaths);
  }

  private static void cutPowerEverywhere(int operations) throws Exception {
    List<DiskImage> created = TakeoverRun.created();
    PowerCutRecoveryChecker recoveryChecker = new PowerCutRecoveryChecker(BitmapKind.CLUSTERED);
    long cuts = 0;
    for (int length = 1; length <= operations; length++) {
      for (List<Operation> workload : workloads(length)) {
        cuts += TakeoverRun.cutPowerAtEveryPoint(created, workload, recoveryChecker);
      }
    }
    System.out.printf(
        "two nodes, up to %d operations: %d power cuts, %d outcomes, %d of them different%n",
        operations, cuts, recoveryChecker.outcomes(), recoveryChecker.distinctOutcomes());
  }

  @Test
  @Timeout(value = TestTimeout.SECONDS, threadMode = Timeout.ThreadMode.SEPARATE_THREAD)
  void aNodeTakesOverWhateverTheOtherWasDoing() throws Exception {
    killEverywhere(1);
  }

  @Test
  void invariantsHoldWhenBothNodesLosePower() throws Exception {
    cutPowerEverywhere(1);
  }

  @Repetition(of = "invariantsHoldWhenBothNodesLosePower")
  @Test
  void invariantsHoldWhenBothNodesLosePowerWhileWriting() throws Exception {
    PowerCutRecoveryChecker recoveryChecker = new PowerCutRecoveryChecker(BitmapKind.CLUSTERED);
    long cuts = TakeoverRun.cutPowerWhileBothWrite(TakeoverRun.created(), recoveryChecker);
    System.out.printf(
        "two nodes that write: %d power cuts, %d outcomes, %d of them different%n",
        cuts, recoveryChecker.outcomes(), recoveryChecker.distinctOutcomes());
  }

  @Tag("nightly")
  @Test
  void aNodeTakesOverAfterAnyTwoOperations() throws Exception {
    killEverywhere(2);
  }

  @Tag("nightly")
  @Test
  void invariantsHoldWhenBothNodesLosePowerAfterAnyTwoOperations() throws Exception {
    cutPowerEverywhere(2);
  }

  /** A planted bug: the bits of the first slot, which belongs to the dead node, are not visible. */
  private static BlockDevice hidingDeadNodeBits(BlockDevice disk) {
    return new ForwardingDevice(disk) {
      @Override
      public void read(long offset, ByteBuffer into) throws IOException {
        int start = into.position();
        super.read(offset, into);
        for (long at = Math.max(offset, 8192 + BitmapHeaderCodec.BYTES);
            at < Math.min(offset + into.position() - start, 12288);
            at++) {
          into.put(start + (int) (at - offset), (byte) 0);
        }
      }
    };
  }

  @Test
  void aTakeoverThatIgnoresTheDeadNodesBitsIsDetected() throws Exception {
    List<DiskImage> created = TakeoverRun.created();
    assertThatThrownBy(() ->
            TakeoverRun.killAtEveryPoint(
                created, List.of(Operation.WRITE_0), TakeoverPointsTest::hidingDeadNodeBits))
        .hasMessageContaining("first byte in which disk0 and disk1 differ");
  }
}
