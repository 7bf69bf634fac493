package io.mirrorctl.node.daemon.inventory;

import static com.google.common.base.Preconditions.checkArgument;

import io.mirrorctl.node.daemon.OutsideClient.Credentials;
import java.util.Collection;
import java.util.List;
import java.util.UUID;
import java.util.stream.Stream;

/**
 * The stored rights of an outside client.
 *
 * @param credentials its valid certificates, of which the last is the newest
 */
record ClientRecord(List<UUID> arrays, boolean readOnly, List<Credentials> credentials) {
  ClientRecord {
    arrays = List.copyOf(arrays);
    credentials = List.copyOf(credentials);
    checkArgument(!credentials.isEmpty(), "a client needs a certificate");
  }

  ClientRecord with(Credentials added) {
    return new ClientRecord(
        arrays,
        readOnly,
        Stream.concat(credentials.stream(), Stream.of(added)).distinct().toList());
  }

  /** Returns whether the newest files lack one of the given authorities. */
  boolean isOutdated(Collection<String> authorities) {
    return !credentials.getLast().authorities().containsAll(authorities);
  }
}
