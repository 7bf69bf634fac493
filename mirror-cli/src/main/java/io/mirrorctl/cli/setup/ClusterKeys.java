package io.mirrorctl.cli.setup;

import static com.google.common.base.Preconditions.checkArgument;
import static io.mirrorctl.node.daemon.health.KeyRecord.PASSES;

import com.google.common.collect.ImmutableSortedMap;
import com.google.common.collect.Maps;
import io.mirrorctl.node.daemon.health.KeyRecord;
import io.mirrorctl.node.host.CertificateAuthority;
import java.io.IOException;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;

/**
 * The keys that a host accepts, and the hosts that it locks out. A {@link KeyReplacement} takes
 * each host through three passes:
 *
 * <ol>
 *   <li>The host accepts the old and the new key.
 *   <li>It presents a certificate of the new key.
 *   <li>It accepts only the new key.
 * </ol>
 *
 * <p>Hosts that are at most one pass apart therefore accept each other.
 *
 * @param authority the key that issues this host's certificate
 * @param history everything else, which the cluster file omits until it is needed
 */
record ClusterKeys(CertificateAuthority authority, History history) {
  /**
   * The stored part of the state, apart from the key that every cluster file has.
   *
   * @param cluster identifies the cluster across replacements, and names ZooKeeper's directory
   * @param step the number of passes that this host has made since the cluster was created
   * @param other the new key after the first pass, and the old key after the second
   * @param dropped for each dropped host, the number of the newest key that it can know
   */
  record History(
      String cluster,
      int step,
      Optional<CertificateAuthority> other,
      Map<String, Integer> dropped) {
    History {
      checkArgument(cluster.matches("[0-9a-f]{8}"), "the cluster's identifier is invalid");
      checkArgument(
          step >= 0 && other.isPresent() == (step % PASSES != 0),
          "the state of the key's replacement is invalid");
      dropped = ImmutableSortedMap.copyOf(dropped);
      dropped.keySet().forEach(ClusterHost::checkName);
    }

    static History initial(CertificateAuthority authority) {
      return new History(
          authority.derive("directory").substring(0, 8), 0, Optional.empty(), Map.of());
    }
  }

  int step() {
    return history.step;
  }

  /** Returns the last pass of the current replacement, or 0 if none is under way on this host. */
  int pass() {
    return step() % PASSES;
  }

  boolean belongsToClusterOf(ClusterKeys other) {
    return history.cluster.equals(other.history.cluster);
  }

  /** Returns the accepted keys, oldest first. */
  List<CertificateAuthority> accepted() {
    return history
        .other
        .map(other -> pass() == 1 ? List.of(authority, other) : List.of(other, authority))
        .orElse(List.of(authority));
  }

  /**
   * Returns the keys whose passwords the host uses with an existing ensemble. An entry is created
   * for all passwords of its creator, so the old one must be out of use a pass before it is
   * revoked.
   */
  List<CertificateAuthority> logins() {
    return pass() == 1 ? accepted() : List.of(authority);
  }

  KeyRecord.Progress progress() {
    return new KeyRecord.Progress(step(), accepted().getLast().derive("name").substring(0, 16));
  }

  /** Returns the state after the next pass. A first pass generates the new key. */
  ClusterKeys afterNextPass() throws IOException {
    return switch (pass()) {
      case 0 -> next(authority, Optional.of(CertificateAuthority.create()), history.dropped);
      case 1 -> next(history.other.orElseThrow(), Optional.of(authority), history.dropped);
      default ->
          next(
              authority,
              Optional.empty(),
              Maps.filterValues(history.dropped, key -> key >= newestKey()));
    };
  }

  private ClusterKeys next(
      CertificateAuthority issuer,
      Optional<CertificateAuthority> other,
      Map<String, Integer> gone) {
    return new ClusterKeys(issuer, new History(history.cluster, step() + 1, other, gone));
  }

  private int newestKey() {
    return Math.ceilDiv(step(), PASSES);
  }

  /** Returns whether the cluster file of another host has a newer key than this host. */
  boolean lacksKeyOf(ClusterKeys file) {
    return file.step() >= step() && !accepted().contains(file.accepted().getLast());
  }

  /**
   * Returns the state after joining with the file of another host. Only the first pass is taken
   * from a file, because the others need checks, unless this host is so far behind that it is
   * locked out.
   */
  ClusterKeys afterJoining(ClusterKeys file) {
    ClusterKeys source = lacksKeyOf(file) || file.step() > step() + 1 ? file : this;
    var gone = new TreeMap<>(history.dropped);
    file.history.dropped.forEach((name, key) -> gone.merge(name, key, Math::max));
    return source.withDropped(gone);
  }

  /** Returns the state after a change of the host list. */
  ClusterKeys afterListing(Collection<ClusterHost> before, Collection<ClusterHost> after) {
    var gone = new TreeMap<>(history.dropped);
    before.forEach(host -> gone.putIfAbsent(host.name(), newestKey()));
    after.forEach(host -> gone.remove(host.name()));
    return withDropped(gone);
  }

  private ClusterKeys withDropped(Map<String, Integer> gone) {
    return new ClusterKeys(authority, new History(history.cluster, step(), history.other, gone));
  }
}
