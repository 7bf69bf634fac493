package io.mirrorctl.core.array;

import com.google.common.collect.Lists;
import io.mirrorctl.core.block.BlockDevice;
import io.mirrorctl.core.format.BitmapKind;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.function.UnaryOperator;

/** Runs workloads on arrays and checks the outcome of every possible power cut. */
final class CrashSearch {
  private final List<DiskImage> created;
  private final UnaryOperator<BlockDevice> planted;
  private final PowerCutRecoveryChecker recoveryChecker;
  private long workloads;
  private long cuts;

  /**
   * Creates a search.
   *
   * @param planted wraps each disk before the array receives it
   */
  CrashSearch(BitmapKind kind, UnaryOperator<BlockDevice> planted) throws IOException {
    List<SimDisk> disks = new ArrayList<>(CrashBench.create(kind, 2));
    disks.add(new SimDisk(CrashWorkload.NEW_DISK, CrashBench.DISK_BYTES));
    this.created = disks.stream().map(DiskImage::of).toList();
    this.planted = planted;
    this.recoveryChecker = new PowerCutRecoveryChecker(kind);
  }

  /** Returns all workloads with the given number of operations that need no new disk. */
  static List<List<CrashWorkload.Operation>> workloads(int operations) {
    return Lists.cartesianProduct(
        Collections.nCopies(operations, List.copyOf(CrashWorkload.Operation.COMMON)));
  }

  /**
   * Checks every power cut from the start of the last operation on; earlier cuts belong to a
   * shorter workload. Throws an error that names the workload if a guarantee is violated.
   */
  void check(List<CrashWorkload.Operation> operations) {
    try {
      CrashWorkload workload = new CrashWorkload(created, planted);
      if (workload.run(operations)) {
        workloads++;
        cuts += workload.checkPowerCuts(recoveryChecker);
      }
    } catch (AssertionError | Exception e) {
      throw new AssertionError("after %s: %s".formatted(operations, e.getMessage()), e);
    }
  }

  String statistics() {
    return "%d workloads, %d crash points, %d outcomes, %d of them different"
        .formatted(workloads, cuts, recoveryChecker.outcomes(), recoveryChecker.distinctOutcomes());
  }
}
