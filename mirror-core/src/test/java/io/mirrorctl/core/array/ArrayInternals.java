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
    return array.member.watchdog();
  }

  public MemberSetManager members() {
    return array.membership.members();
  }

  public UnresponsiveDiskPolicy unresponsivePolicy() {
    return array.membership.unresponsivePolicy();
  }

  public ReadMemberSelector readers() {
    return array.reads.selector();
  }

  public MemberIoQuiesceGate gate() {
    return array.membership.gate();
  }

  public ResyncThreadCoordinator syncGate() {
    return array.membership.resyncCoordinator();
  }

  public RangeLock ranges() {
    return array.io.rangeLock();
  }

  public SuspendedWriteRanges suspended() {
    return array.io.suspended();
  }

  public WriteIntentBitmap bitmap() {
    return array.metadata.bitmap();
  }

  public DiskIdentityMonitor identityMonitor() {
    return array.metadata.identityMonitor();
  }

  public ArrayChecksumManager checksums() {
    return array.integrity.checksums();
  }

  public RedoAreaReservation redo() {
    return array.atomic.redo();
  }
}
