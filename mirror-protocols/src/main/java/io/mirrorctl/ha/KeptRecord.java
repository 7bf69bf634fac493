package io.mirrorctl.ha;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.record.PutOutcome;
import io.mirrorctl.dlm.record.SharedRecord;
import io.mirrorctl.dlm.record.SharedRecords;
import io.mirrorctl.scsi.state.LunRecord;
import io.mirrorctl.scsi.state.LunRecordCodec;
import io.mirrorctl.scsi.state.LunStore;
import java.io.IOException;
import java.time.Duration;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.UUID;

/** The record of a LUN as the cluster keeps it. Threading: one thread at a time. */
final class KeptRecord implements LunStore {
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

  @Override
  public boolean canLose() {
    return true;
  }

  @Override
  public int mostBytes() {
    return SharedRecords.MOST_BYTES;
  }

  @Override
  public Optional<LunRecord> load() throws IOException {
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
   * The record where one has to be; a head that knows it may be about to write it again.
   *
   * @throws LostException if none does
   */
  LunRecord known() throws IOException {
    Optional<LunRecord> found = load();
    for (int i = 0; i < MOST_LOOKS && found.isEmpty(); i++) {
      pause();
      found = load();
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
  @Override
  public void replace(LunRecord old, LunRecord next) throws IOException {
    if (!isPut(next)) {
      if (!load().orElse(old).equals(old)) {
        throw changedByStranger();
      }
      save(next); // a head may have written it again
    }
  }

  @Override
  public void save(LunRecord record) throws IOException {
    if (!isPut(record)) {
      throw changedByStranger();
    }
  }

  /** Another head may write it at the same time. */
  @Override
  public boolean restore(LunRecord record) throws IOException {
    return load().isEmpty() && isPut(record);
  }

  /** False if the cluster has another version than the one that was read or written last. */
  private boolean isPut(LunRecord next) throws IOException {
    String text = LunRecordCodec.encode(next);
    return switch (Await.done(
        gates.luns().put(array.toString(), text, stored), "writing " + this)) {
      case PutOutcome.Done(int version) -> {
        stored = OptionalInt.of(version);
        yield true;
      }
      case PutOutcome.Outdated _ -> false;
      case PutOutcome.Over _ -> throw new IOException("this node is out of its cluster");
    };
  }

  private IOException changedByStranger() {
    return new IOException("%s was changed by a node that is not a head".formatted(this));
  }

  @Override
  public String toString() {
    return "the LUN record of array " + array;
  }
}
