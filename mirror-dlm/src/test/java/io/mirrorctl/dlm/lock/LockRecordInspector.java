package io.mirrorctl.dlm.lock;

import io.mirrorctl.dlm.lock.BinaryRecordReader.MalformedRecordException;
import io.mirrorctl.dlm.store.Bytes;

/** Decodes stored lock records for tests in other packages. */
public final class LockRecordInspector {
  private LockRecordInspector() {}

  /** Returns a slot's state as {@code CR}, {@code CR->EX}, {@code ->EX} or {@code -}. */
  public static String mode(Bytes stored, int slot) {
    return decode(stored).entries().stream()
        .filter(entry -> entry.owner().slot() == slot)
        .map(entry ->
            entry.state().heldMode().map(LockMode::name).orElse("")
                + entry.state().wantedMode().map(mode -> "->" + mode).orElse(""))
        .findAny()
        .orElse("-");
  }

  /** Returns the generation of the lockspace view in which the record was written. */
  public static long generation(Bytes stored) {
    return decode(stored).generation();
  }

  private static LockRecord decode(Bytes stored) {
    try {
      return LockRecordCodec.decode(stored);
    } catch (MalformedRecordException e) {
      throw new AssertionError(e);
    }
  }
}
