package io.mirrorctl.core.array;

import static org.assertj.core.api.Assertions.assertThat;

import io.mirrorctl.core.array.internal.assembly.AssemblyPlan;
import io.mirrorctl.core.array.internal.member.CandidateDisk;
import io.mirrorctl.core.format.BitmapHeaderReadResult;
import io.mirrorctl.core.format.BitmapSlotImage;
import io.mirrorctl.core.format.Superblock;
import io.mirrorctl.core.format.SuperblockFeature;
import io.mirrorctl.core.simulation.SimDisk;
import java.io.IOException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.List;

/**
 * Checks invariant I2 using only the disks of a crashed array: wherever members that will be
 * assumed identical differ, each of them has the bit set.
 */
public final class BitmapCoverage {
  private BitmapCoverage() {}

  /** Throws an error that names the chunk if the invariant is violated. */
  static void check(List<SimDisk> disks) throws IOException {
    AssemblyPlan plan = plan(disks);
    List<CandidateDisk> inSync =
        plan.placements().stream()
            .filter(AssemblyPlan.Placement::isInSync)
            .map(AssemblyPlan.Placement::candidate)
            .toList();
    for (CandidateDisk one : inSync) {
      for (AssemblyPlan.Placement other : plan.placements()) {
        if (other.isInSync() || canReAddByBitmap(other, inSync)) {
          checkDifferencesAreDirty(one, other.candidate(), inSync);
        }
      }
    }
  }

  /** Returns the plan of an assembly of the disks with --run. */
  public static AssemblyPlan plan(List<SimDisk> disks) throws IOException {
    List<CandidateDisk> candidates = new ArrayList<>();
    for (SimDisk disk : disks) {
      candidates.add(CandidateDisk.read(disk));
    }
    return AssemblyPlan.of(candidates, ArrayOptions.DEFAULT.withRun(true).withForce(true), true);
  }

  private static boolean canReAddByBitmap(AssemblyPlan.Placement place, List<CandidateDisk> inSync)
      throws IOException {
    long cleared = 0;
    for (CandidateDisk candidate : inSync) {
      for (int slot = 0; slot < candidate.metadata().bitmapHeaders().size(); slot++) {
        cleared = Math.max(cleared, slot(candidate, slot).header().eventsCleared());
      }
    }
    Superblock own = place.candidate().superblock();
    boolean wasInSync =
        own.isActive()
            && (!own.has(SuperblockFeature.RECOVERY_OFFSET)
                || own.has(SuperblockFeature.RECOVERY_BITMAP));
    return wasInSync && own.events() >= cleared;
  }

  private static BitmapSlotImage slot(CandidateDisk candidate, int slot) throws IOException {
    assertThat(candidate.metadata().bitmapHeaders().get(slot))
        .isInstanceOf(BitmapHeaderReadResult.Valid.class);
    return candidate.metadata().readSlot(candidate.device(), slot);
  }

  private static void checkDifferencesAreDirty(
      CandidateDisk one, CandidateDisk other, List<CandidateDisk> inSync) throws IOException {
    byte[] data = ArrayRig.data((SimDisk) one.device());
    byte[] otherData = ArrayRig.data((SimDisk) other.device());
    int chunk = Math.toIntExact(slot(one, 0).geometry().chunkBytes());
    for (int at = 0; at < data.length; at += chunk) {
      int until = Math.min(data.length, at + chunk);
      if (Arrays.mismatch(data, at, until, otherData, at, until) < 0) {
        continue;
      }
      for (CandidateDisk holder : inSync) {
        assertThat(isDirty(holder, at / chunk))
            .as(
                "%s and %s differ in chunk %d; its bit on %s",
                one.disk(), other.disk(), at / chunk, holder.disk())
            .isTrue();
      }
    }
  }

  /** Returns whether the chunk is dirty in any slot. */
  private static boolean isDirty(CandidateDisk holder, int chunk) throws IOException {
    for (int slot = 0; slot < holder.metadata().bitmapHeaders().size(); slot++) {
      if (slot(holder, slot).isDirty(chunk)) {
        return true;
      }
    }
    return false;
  }
}
