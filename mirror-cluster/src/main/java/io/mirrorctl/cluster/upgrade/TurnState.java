package io.mirrorctl.cluster.upgrade;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreOp;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Optional;
import java.util.OptionalInt;
import java.util.OptionalLong;
import java.util.Set;

/**
 * The reservation as one read has found it. A change succeeds only if the reservation has not
 * changed since that read. The record is never deleted, so its versions do not repeat.
 *
 * <p>Threading: the methods that take a store block, and must not run on its event loop.
 *
 * @param record empty if this release cannot read the record
 * @param version empty if no host has ever taken a turn
 * @param session the session of the holder's command, while that command is running
 */
public record TurnState(Optional<TurnRecord> record, OptionalInt version, OptionalLong session) {
  /** The path of the record. */
  public static final String PATH = "/upgrade";

  /** The state before the first turn. */
  public static final TurnState UNUSED =
      new TurnState(Optional.of(TurnRecord.FREE), OptionalInt.empty(), OptionalLong.empty());

  private static final String RUNNING = PATH + "/running";
  private static final String READING = "reading the upgrade turn";

  /** Reads the reservation. */
  public static TurnState read(Store store) throws IOException {
    Optional<StoreEntry> entry = Await.uninterruptibly(store.read(PATH), READING);
    if (entry.isEmpty()) {
      return UNUSED;
    }
    Optional<StoreEntry> running = Await.uninterruptibly(store.read(RUNNING), READING);
    return new TurnState(
        TurnRecord.decode(entry.get().data()),
        OptionalInt.of(entry.get().version()),
        running.stream().mapToLong(StoreEntry::session).findFirst());
  }

  /** Returns whether no host has the turn. */
  public boolean isFree() {
    return record.equals(Optional.of(TurnRecord.FREE));
  }

  /** Returns whether the holder's command is connected to ZooKeeper. */
  public boolean isRunning() {
    return !isFree() && session.isPresent();
  }

  /** Returns whether the record names the given host. */
  public boolean isHeldBy(String host) {
    return record.flatMap(TurnRecord::holder).equals(Optional.of(host));
  }

  /** Returns the holder's name for use in a message. */
  public String holderName() {
    return record.flatMap(TurnRecord::holder).orElse("an unknown host");
  }

  Set<String> goals() {
    return record.map(TurnRecord::goals).orElse(Set.of());
  }

  /** Returns whether the store's session is that of the holder's command. */
  boolean isRunningIn(Store store) {
    return session.equals(OptionalLong.of(store.sessionId()));
  }

  /** Records a holder whose command runs in the store's session, and returns whether it did. */
  boolean take(TurnRecord next, Store store) throws IOException {
    List<StoreOp> ops = new ArrayList<>(List.of(write(next)));
    if (!isRunningIn(store)) {
      ops.add(new StoreOp.Create(RUNNING, Bytes.EMPTY, StoreOp.Lifetime.EPHEMERAL));
    }
    return commit(ops, store);
  }

  /** Ends the turn, and returns whether it did. */
  public boolean release(Store store) throws IOException {
    List<StoreOp> ops = new ArrayList<>(List.of(write(TurnRecord.FREE)));
    if (session.isPresent()) {
      ops.add(new StoreOp.Delete(RUNNING, 0));
    }
    return commit(ops, store);
  }

  private StoreOp write(TurnRecord next) {
    return version.isPresent()
        ? new StoreOp.Put(PATH, next.encode(), version.getAsInt())
        : new StoreOp.Create(PATH, next.encode(), StoreOp.Lifetime.PERSISTENT);
  }

  private static boolean commit(List<StoreOp> ops, Store store) throws IOException {
    return Await.uninterruptibly(store.commit(ops), "changing the upgrade turn")
        instanceof CommitResult.Committed;
  }
}
