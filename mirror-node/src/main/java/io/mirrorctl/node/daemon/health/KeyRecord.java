package io.mirrorctl.node.daemon.health;

import com.google.common.collect.ImmutableSortedMap;
import com.google.common.collect.ImmutableSortedSet;
import com.google.common.collect.Maps;
import com.google.common.collect.Sets;
import io.mirrorctl.core.env.Await;
import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult;
import io.mirrorctl.dlm.store.Store;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreOp;
import io.mirrorctl.node.daemon.inventory.VersionedJsonCodec;
import java.io.IOException;
import java.util.Collection;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.TreeMap;
import java.util.function.UnaryOperator;

/**
 * What the {@code setup} commands of a cluster have reported about its key. The record contains no
 * secret, and grants nothing: it only orders the passes of a replacement, and raises problems.
 *
 * <p>Threading: the methods that take a store block, and must not run on its event loop.
 *
 * @param hosts the progress of the listed hosts, and of recently dropped ones
 * @param dropped for each dropped host, the number of the newest key that it can know. The first
 *     key of a cluster has the number 0
 * @param erased the hosts that no longer have a key
 * @param refusals for each host, the dropped hosts that it locks out
 */
public record KeyRecord(
    Map<String, Progress> hosts,
    Map<String, Integer> dropped,
    Set<String> erased,
    Map<String, List<String>> refusals) {
  /** The number of passes that replace a key. */
  public static final int PASSES = 3;

  /** The record before the first report. */
  public static final KeyRecord EMPTY = new KeyRecord(Map.of(), Map.of(), Set.of(), Map.of());

  static final String PATH = "/keys";
  private static final String OPERATION = "accessing the record of the cluster's key";

  /**
   * How far a host has come.
   *
   * @param step the number of passes that it has completed since the cluster was created
   * @param key the fingerprint of its newest key, or an empty string if it has reported nothing
   */
  public record Progress(int step, String key) {
    static final Progress UNKNOWN = new Progress(0, "");
  }

  /** Copies the collections. */
  public KeyRecord {
    hosts = ImmutableSortedMap.copyOf(hosts);
    dropped = ImmutableSortedMap.copyOf(dropped);
    erased = ImmutableSortedSet.copyOf(erased);
    refusals = ImmutableSortedMap.copyOf(refusals);
  }

  /** Reads the record. A damaged one counts as empty, because each host can report again. */
  public static KeyRecord read(Store store) throws IOException {
    return decode(Await.response(store.read(PATH), OPERATION));
  }

  private static KeyRecord decode(Optional<StoreEntry> entry) {
    try {
      return entry.isEmpty()
          ? EMPTY
          : VersionedJsonCodec.decode(entry.get().data().text(), KeyRecord.class);
    } catch (IOException _) {
      return EMPTY;
    }
  }

  /** Changes the record atomically, and returns the result. */
  public static KeyRecord update(Store store, UnaryOperator<KeyRecord> change) throws IOException {
    while (true) {
      Optional<StoreEntry> entry = Await.response(store.read(PATH), OPERATION);
      KeyRecord next = change.apply(decode(entry));
      Bytes data = Bytes.utf8(VersionedJsonCodec.encode(next));
      StoreOp write =
          entry.isPresent()
              ? new StoreOp.Put(PATH, data, entry.get().version())
              : new StoreOp.Create(PATH, data, StoreOp.Lifetime.PERSISTENT);
      if (Await.response(store.commit(List.of(write)), OPERATION)
          instanceof CommitResult.Committed) {
        return next;
      }
    }
  }

  /**
   * Returns a copy with a host's progress, and with its view of the listed and dropped hosts. That
   * a dropped host is listed changes nothing, because the reporter's list may be outdated.
   */
  public KeyRecord withReport(
      String host, Progress progress, Collection<String> listed, Map<String, Integer> gone) {
    var nextHosts = new TreeMap<>(hosts);
    // A host that joined, but was never listed by the others, must not hold up a replacement.
    nextHosts
        .entrySet()
        .removeIf(
            other -> !listed.contains(other.getKey()) && other.getValue().step < progress.step);
    listed.forEach(name -> nextHosts.putIfAbsent(name, Progress.UNKNOWN));
    nextHosts.put(host, progress);
    var nextDropped = new TreeMap<>(dropped);
    gone.forEach((name, key) -> nextDropped.merge(name, key, Math::max));
    var nextRefusals = new TreeMap<>(refusals);
    nextRefusals.put(host, List.copyOf(gone.keySet()));
    return new KeyRecord(nextHosts, nextDropped, erased, nextRefusals).withReturned(Set.of(host));
  }

  /** Returns a copy in which the given hosts belong to the cluster, and have its key. */
  public KeyRecord withReturned(Set<String> names) {
    return new KeyRecord(
        hosts,
        Maps.filterKeys(dropped, name -> !names.contains(name)),
        Sets.difference(erased, names),
        refusals);
  }

  /** Returns a copy in which the given hosts no longer have a key. */
  public KeyRecord withErased(Collection<String> names) {
    return new KeyRecord(hosts, dropped, Sets.union(erased, Set.copyOf(names)), refusals);
  }

  /** Returns whether a host has reported that it locks another one out. */
  public boolean isRefusedBy(String host, String other) {
    return refusals.getOrDefault(host, List.of()).contains(other);
  }

  /** Returns what a host has reported. */
  public Progress progressOf(String host) {
    return hosts.getOrDefault(host, Progress.UNKNOWN);
  }

  private Map<String, Progress> members() {
    return Maps.filterKeys(hosts, name -> !dropped.containsKey(name));
  }

  /** Returns the number of passes that all hosts have completed. */
  public int commonStep() {
    return members().values().stream().mapToInt(Progress::step).min().orElse(0);
  }

  /** Returns the hosts that must make the next pass, or none if no replacement is under way. */
  public List<String> nextHosts() {
    int step = commonStep();
    List<String> last = List.copyOf(Maps.filterValues(members(), one -> one.step == step).keySet());
    return step % PASSES == 0 && last.size() == members().size() ? List.of() : last;
  }

  /** Returns the hosts that have made more passes than some other host. */
  public List<String> hostsAhead() {
    int step = commonStep();
    return List.copyOf(Maps.filterValues(members(), one -> one.step > step).keySet());
  }

  /** Returns the dropped hosts that may still have a key which some host accepts. */
  public List<String> exposingHosts() {
    int oldestKey = commonStep() / PASSES;
    return dropped.entrySet().stream()
        .filter(host -> host.getValue() >= oldestKey && !erased.contains(host.getKey()))
        .map(Map.Entry::getKey)
        .toList();
  }
}
