package io.mirrorctl.ha;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.record.PutOutcome;
import io.mirrorctl.dlm.record.SharedRecord;
import io.mirrorctl.scsi.LunRecord;
import io.mirrorctl.scsi.LunRecordCodec;
import java.io.IOException;
import java.time.Duration;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.UUID;

/** The record of a LUN as the cluster keeps it. Threading: one thread at a time. */
final class KeptRecord {
  private static final Duration LOOK = Duration.ofMillis(100);
  private static final int MOST_LOOKS = 50;

  private final HeadGates gates;
  private final UUID array;

  /** The cluster has no record, and no head has written it again. */
  static final class LostException extends IOException {
    private static final long serialVersionUID = 1L;

    private LostException(KeptRecord record) {
      super(record + " is lost");
    }
  }

  /** What the store calls the version of the record. */
  private OptionalInt stored = OptionalInt.empty();

  KeptRecord(HeadGates gates, UUID array) {
    this.gates = gates;
    this.array = array;
  }

  /** What is there; empty if it is lost. */
  Optional<LunRecord> read() throws IOException {
    Optional<SharedRecord> found =
        Await.done(gates.luns().read(array.toString()), "reading " + this);
    stored = found.map(one -> OptionalInt.of(one.version())).orElseGet(OptionalInt::empty);
    if (found.isEmpty()) {
      return Optional.empty();
    }
    try {
      return Optional.of(LunRecordCodec.decode(found.get().text()));
    } catch (IOException e) {
      throw new IOException("%s cannot be used: %s".formatted(this, e.getMessage()), e);
    }
  }

  /**
   * The same where one has to be; a head that knows it may be about to write it again.
   *
   * @throws LostException if none does
   */
  LunRecord known() throws IOException {
    Optional<LunRecord> found = read();
    for (int i = 0; i < MOST_LOOKS && found.isEmpty(); i++) {
      pause();
      found = read();
    }
    return found.orElseThrow(() -> new LostException(this));
  }

  /** Until it is looked for again. */
  void pause() {
    try {
      gates.env().sleep(LOOK);
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
    }
  }

  /**
   * Replaces the record that all heads go by; durable when it returns.
   *
   * @param old stays with them when the cluster has lost it
   */
  void replace(LunRecord old, LunRecord next) throws IOException {
    PutOutcome outcome = put(next);
    if (outcome instanceof PutOutcome.Outdated && read().orElse(old).equals(old)) {
      outcome = put(next); // a head may have written it again
    }
    stored =
        switch (outcome) {
          case PutOutcome.Done(int version) -> OptionalInt.of(version);
          case PutOutcome.Outdated _ ->
              throw new IOException("%s was changed by a node that is no head".formatted(this));
          case PutOutcome.Over _ -> throw new IOException("this node is out of its cluster");
        };
  }

  /** Writes the record that all heads go by if the cluster has lost it; false if it has one. */
  boolean restore(LunRecord record) throws IOException {
    if (read().isPresent() || !(put(record) instanceof PutOutcome.Done(int version))) {
      return false;
    }
    stored = OptionalInt.of(version);
    return true;
  }

  private PutOutcome put(LunRecord next) throws IOException {
    return Await.done(
        gates.luns().put(array.toString(), LunRecordCodec.encode(next), stored), "writing " + this);
  }

  @Override
  public String toString() {
    return "what is reserved of array " + array;
  }
}
