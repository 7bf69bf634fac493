package io.mirrorctl.core.array;

import io.mirrorctl.core.array.internal.atomic.RedoAreaReservation;
import io.mirrorctl.core.array.internal.integrity.ArrayChecksumManager;
import io.mirrorctl.core.array.internal.io.RangeLock;
import io.mirrorctl.core.array.internal.io.ReadMemberSelector;
import io.mirrorctl.core.array.internal.io.SuspendedWriteRanges;
import io.mirrorctl.core.array.internal.member.DiskWatchdog;
import io.mirrorctl.core.array.internal.membership.MemberIoQuiesceGate;
import io.mirrorctl.core.array.internal.membership.MemberSetManager;
import io.mirrorctl.core.array.internal.membership.ResyncThreadCoordinator;
import io.mirrorctl.core.array.internal.membership.UnresponsiveDiskPolicy;
import io.mirrorctl.core.array.internal.metadata.DiskIdentityMonitor;
import io.mirrorctl.core.bitmap.WriteIntentBitmap;

/** Gives tests access to the components of an assembled array. */
public final class ArrayInternals {
  private final MirrorArray array;

  private ArrayInternals(MirrorArray array) {
    this.array = array;
  }

  public static ArrayInternals of(MirrorArray array) {
    return new ArrayInternals(array);
  }

  public DiskWatchdog watchdog() {
    return array.watchdog;
  }

  public MemberSetManager members() {
    return array.members;
  }

  public UnresponsiveDiskPolicy unresponsivePolicy() {
    return array.unresponsivePolicy;
  }

  public ReadMemberSelector readers() {
    return array.readSelector;
  }

  public MemberIoQuiesceGate gate() {
    return array.gate;
  }

  public ResyncThreadCoordinator syncGate() {
    return array.resyncCoordinator;
  }

  public RangeLock ranges() {
    return array.rangeLock;
  }

  public SuspendedWriteRanges suspended() {
    return array.suspended;
  }

  public WriteIntentBitmap bitmap() {
    return array.bitmap;
  }

  public DiskIdentityMonitor identityMonitor() {
    return array.identityMonitor;
  }

  public ArrayChecksumManager checksums() {
    return array.checksums;
  }

  public RedoAreaReservation redo() {
    return array.redo;
  }
}
