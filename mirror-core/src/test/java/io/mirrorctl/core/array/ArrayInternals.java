package io.mirrorctl.core.array;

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

  DiskWatch watch() {
    return array.watch;
  }

  MemberChanges members() {
    return array.members;
  }

  SilentDisks silent() {
    return array.silent;
  }

  ReaderChoice readers() {
    return array.readers;
  }

  IoGate gate() {
    return array.gate;
  }

  SyncGate syncGate() {
    return array.syncGate;
  }

  RangeLock ranges() {
    return array.ranges;
  }

  SuspendList suspended() {
    return array.suspended;
  }

  WriteIntentBitmap bitmap() {
    return array.bitmap;
  }

  ExpectedDisks expected() {
    return array.expected;
  }

  ArrayChecksums checksums() {
    return array.checksums;
  }

  RedoReservation redo() {
    return array.redo;
  }
}
