package io.mirrorctl.nbd.failover;

import io.mirrorctl.nbd.ExclusiveClientAttachLock;
import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/** The access to an array's failover record that a node needs to admit and evict attachments. */
@FunctionalInterface
public interface FailoverAdmission {
  /** The permanent refusal of a failover client that is no longer the holder. */
  String REPLACED =
      "this attachment no longer has the failover lease; "
          + ExclusiveClientAttachLock.PERMANENT_REFUSAL;

  /** The refusal of any other use of a volume that hosts hold for pods. */
  String USED_BY_PODS =
      "Kubernetes pods use it; stop them first. If their host is lost, run mirrorctl failover VOLUME --forget HOST";

  /**
   * Returns a version of the record that was current at some time after this call, which a commit
   * proves. The result is empty if the node finds no record.
   */
  CompletableFuture<Optional<FailoverRecord>> confirm();

  /** Returns whether this node has seen that the array has candidates. Does not block. */
  default boolean isKnownToBeInUse() {
    return false;
  }

  /** Returns why a {@linkplain #confirm confirmed} record excludes a client, if it does. */
  static Optional<String> refusal(Optional<FailoverRecord> confirmed, Client client) {
    if (!client.usesFailover()) {
      return confirmed
          .filter(record -> record.inUse() && !record.paused())
          .map(record ->
              record.servesPods()
                  ? USED_BY_PODS
                  : "it is attached with --failover; to attach it by hand, first run: mirrorctl failover %s --pause"
                      .formatted(record.name()));
    }
    if (confirmed.isEmpty()) {
      return Optional.of("the node finds no failover record");
    }
    return confirmed.get().heldBy(client.id()) ? Optional.empty() : Optional.of(REPLACED);
  }
}
