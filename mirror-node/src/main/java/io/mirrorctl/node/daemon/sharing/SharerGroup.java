package io.mirrorctl.node.daemon.sharing;

import io.mirrorctl.core.env.Await;
import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.lock.Lockspace;
import io.mirrorctl.dlm.record.ClusterTextRecord;
import io.mirrorctl.dlm.record.ClusterTextRecordStore;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Claim;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import io.mirrorctl.nbd.SharedAccess;
import io.mirrorctl.nbd.SharedAttachLock.RefusedException;
import io.mirrorctl.nbd.server.ReattachGracePeriod;
import io.mirrorctl.node.daemon.arrays.ClusterWideAttachmentLock;
import io.mirrorctl.node.daemon.sharing.SharerRecord.Cause;
import io.mirrorctl.node.daemon.sharing.SharerRecord.Sharer;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.function.Predicate;

/**
 * The hosts that share an array, as the whole cluster knows them. They are listed in a {@link
 * SharerRecord}, and together they hold the claim of the array's {@link ClusterWideAttachmentLock}.
 *
 * <p>Threading: thread-safe. The methods block while ZooKeeper is unreachable.
 */
final class SharerGroup {
  /** The collection of the records, each of which is named after its array's UUID. */
  static final String KIND = "sharers";

  private static final System.Logger LOG = System.getLogger(SharerGroup.class.getName());
  private static final String READING = "determining which hosts share the array";
  private static final Duration RELEASE_TIMEOUT = Duration.ofSeconds(5);

  private final SharedAttachments.Array array;
  private final ClusterWideAttachmentLock attached;
  private final ClusterTextRecordStore records;
  private final SilenceObserver silence;
  private final ReattachGracePeriod gracePeriod = new ReattachGracePeriod();
  private final Env env;

  private interface Change {
    SharerRecord apply(SharerRecord current) throws IOException;
  }

  SharerGroup(SharedAttachments.Array array, ClusterWideAttachmentLock attached) {
    Lockspace.Node node = array.node();
    this.array = array;
    this.attached = attached;
    this.records = new ClusterTextRecordStore(node, KIND);
    this.silence = new SilenceObserver(node.env().ticker());
    this.env = node.env();
  }

  /** Reads the record, which may be slightly out of date. */
  SharerRecord read() throws IOException {
    SharerRecord record =
        decode(
            Await.uninterruptibly(records.read(array.uuid().toString()), READING)
                .map(ClusterTextRecord::text));
    silence.observe(record);
    return record;
  }

  /** Reads a version of the record that is at least as recent as this call. */
  SharerRecord readCurrent() throws IOException {
    Await.uninterruptibly(array.lockspace().catchUp(), READING);
    return read();
  }

  private static SharerRecord decode(Optional<String> text) throws IOException {
    return text.isEmpty() ? SharerRecord.NONE : SharerRecord.decode(text.get());
  }

  /** The record is never removed, because its version would start again. */
  private void update(Change change) throws IOException {
    records.update(
        array.uuid().toString(),
        "recording which hosts share the array",
        text -> {
          SharerRecord current = decode(text);
          SharerRecord next = change.apply(current);
          return next.equals(current) ? text : Optional.of(next.encode());
        });
  }

  Claim claim() throws IOException {
    return Await.uninterruptibly(attached.readClaim(), READING);
  }

  /** Returns the sorted names of the hosts that may write. */
  List<String> hosts() throws IOException {
    SharerRecord record = read();
    return record.sharers().isEmpty() || !isHeldBy(record, claim())
        ? List.of()
        : record.sharers().stream().map(sharer -> sharer.client().name()).sorted().toList();
  }

  private static boolean isHeldBy(SharerRecord record, Claim claim) {
    return claim.hasActiveHolder() && claim.holder().id().equals(record.group());
  }

  /**
   * Refuses a client that can never be admitted. This needs no lock, so that the client learns of
   * it even while its successor holds the locks.
   */
  void checkNotEnded(Client client, boolean reconnecting) throws IOException {
    if (endOf(client, reconnecting, read(), claim()).isPresent()) {
      checkNotEnded(client, reconnecting, readCurrent(), claim());
    }
  }

  private static void checkNotEnded(
      Client client, boolean reconnecting, SharerRecord record, Claim claim)
      throws RefusedException {
    Optional<Cause> cause = endOf(client, reconnecting, record, claim);
    if (cause.isPresent()) {
      throw new RefusedException(cause.get().permanentRefusal());
    }
  }

  private static Optional<Cause> endOf(
      Client client, boolean reconnecting, SharerRecord record, Claim claim) {
    boolean isCurrent = record.contains(client) && isHeldBy(record, claim);
    return record
        .endOf(client)
        .or(() -> reconnecting && !isCurrent ? Optional.of(Cause.DISPLACED) : Optional.empty());
  }

  /**
   * Admits a client whose host's lock this node holds. Until {@link #leave} is called, no node can
   * admit an exclusive client.
   */
  void enter(Client client, SharedAccess access, boolean reconnecting, Duration timeout)
      throws IOException, InterruptedException {
    expireSilent();
    attached.addSharer(timeout, claim -> admit(client, access, reconnecting, claim));
  }

  /** Records the client, and returns the next claim. No other node can change the claim now. */
  private Claim admit(Client client, SharedAccess access, boolean reconnecting, Claim claim)
      throws IOException {
    SharerRecord before = read();
    checkNotEnded(client, reconnecting, before, claim);
    boolean begins = !isHeldBy(before, claim);
    if (begins) {
      checkMayBegin(client, claim);
    }
    Client group = begins ? Client.newGroup(env.random()) : claim.holder();
    var sharer = new Sharer(client, access.ioTimeout(), env.random().nextLong());
    update(current -> {
      // A revocation or an expiry does not need the lock to change the record.
      checkNotEnded(client, reconnecting, current, claim);
      SharerRecord next = current.withNewGroup(group.id()).admit(sharer);
      if (next.sharers().size() > SharerRecord.MAX_SHARERS) {
        throw new RefusedException(
            "%d hosts share the array already, which is the limit; detach it on one of them"
                .formatted(SharerRecord.MAX_SHARERS));
      }
      return next;
    });
    return claim.next(group);
  }

  private void checkMayBegin(Client client, Claim claim) throws IOException {
    Optional<String> refusal =
        attached
            .failoverRefusalOfSharing(client)
            .or(() ->
                claim.refusalReason(client, false, held -> gracePeriod.refusalReason(held, env)));
    if (refusal.isPresent()) {
      throw new RefusedException(refusal.get());
    }
  }

  /** Reverses {@link #enter}, once the client has no more requests in flight on this node. */
  void leave() {
    attached.removeSharer();
  }

  /** Records that the given clients have been heard. */
  void renew(List<Client> clients) throws IOException {
    if (!clients.isEmpty()) {
      long renewal = env.random().nextLong();
      update(current -> current.renew(clients, renewal));
    }
  }

  /** Ends the attachments that no node has renewed for their timeout. */
  void expireSilent() throws IOException {
    end(silence::isSilent, Cause.EXPIRED);
  }

  /** Ends the selected attachments. Their requests may still be in flight. */
  void end(Predicate<Sharer> selected, Cause cause) throws IOException {
    List<Sharer> ending = read().sharers().stream().filter(selected).toList();
    if (!ending.isEmpty()) {
      update(current -> current.end(selected, cause));
      SharerRecord after = read();
      for (Sharer sharer : ending) {
        if (after.endOf(sharer.client()).equals(Optional.of(cause))) {
          LOG.log(
              cause == Cause.DETACHED ? Level.DEBUG : Level.WARNING,
              "{0}: host {1}: {2}",
              array.name(),
              sharer.client().name(),
              cause.description());
        }
      }
    }
  }

  /** Marks the claim as released if the last sharer is gone, which ends its grace period. */
  void releaseIfEmpty() throws IOException, InterruptedException {
    SharerRecord seen = read();
    if (!seen.equals(SharerRecord.NONE) && isAbandoned(seen, claim())) {
      attached.changeSharedClaim(
          RELEASE_TIMEOUT, claim -> isAbandoned(read(), claim) ? claim.detached() : claim);
    }
  }

  private static boolean isAbandoned(SharerRecord record, Claim claim) {
    return record.sharers().isEmpty() && isHeldBy(record, claim);
  }
}
