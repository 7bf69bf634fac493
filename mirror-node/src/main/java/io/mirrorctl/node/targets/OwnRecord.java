package io.mirrorctl.node.targets;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.record.PutOutcome;
import io.mirrorctl.dlm.record.SharedRecord;
import io.mirrorctl.dlm.record.SharedRecords;
import java.io.IOException;
import java.util.Optional;
import java.util.OptionalInt;

/**
 * A record of the cluster that no other node writes, as this one has a lock.
 *
 * <p>Threading: one thread at a time.
 */
final class OwnRecord {
  private final SharedRecords kind;
  private final String name;
  private final String what;

  /** Of what is there; empty if nothing is. */
  private OptionalInt version = OptionalInt.empty();

  /** Whether that is so. */
  private boolean known;

  /**
   * @param what for messages, as in "target a"
   */
  OwnRecord(SharedRecords kind, String name, String what) {
    this.kind = kind;
    this.name = name;
    this.what = what;
  }

  Optional<String> read() throws IOException {
    Optional<SharedRecord> found = Await.answer(kind.read(name), "reading " + what);
    version = found.map(one -> OptionalInt.of(one.version())).orElseGet(OptionalInt::empty);
    known = true;
    return found.map(SharedRecord::text);
  }

  /** Durable when it returns; if it fails, it may have been written all the same. */
  void write(String text) throws IOException {
    learn();
    try {
      version =
          OptionalInt.of(done(Await.answer(kind.put(name, text, version), "writing " + what)));
      known = true;
    } catch (IllegalArgumentException e) {
      known = true;
      throw new IOException("%s cannot be kept: %s".formatted(what, e.getMessage()), e);
    }
  }

  void remove() throws IOException {
    learn();
    if (version.isPresent()) {
      int _ = done(Await.answer(kind.remove(name, version.getAsInt()), "removing " + what));
    }
    version = OptionalInt.empty();
    known = true;
  }

  /** Nothing is known from here on, until a change has succeeded. */
  private void learn() throws IOException {
    if (!known) {
      var _ = read();
    }
    known = false;
  }

  private int done(PutOutcome outcome) throws IOException {
    return switch (outcome) {
      case PutOutcome.Done(int now) -> now;
      case PutOutcome.Outdated _ ->
          throw new IOException(what + " was changed by another node meanwhile; try again");
      case PutOutcome.Over _ ->
          throw new IOException(what + " was not changed: this node is out of its cluster");
    };
  }
}
