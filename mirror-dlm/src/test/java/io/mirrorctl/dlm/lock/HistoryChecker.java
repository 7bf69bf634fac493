package io.mirrorctl.dlm.lock;

import com.google.common.base.Splitter;
import io.mirrorctl.dlm.lock.History.Detail;
import io.mirrorctl.dlm.lock.History.Event;
import java.util.ArrayList;
import java.util.EnumSet;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.NavigableMap;
import java.util.Set;
import java.util.TreeMap;
import java.util.stream.Stream;

/**
 * Checks a history for behavior that a lock manager must not show. It knows nothing of records,
 * views or stores.
 *
 * <p>A node may rely on a set of modes: the granted mode and, while a request is in progress, the
 * requested modes, because either may already be in effect. Two nodes conflict if no mode of one is
 * compatible with any mode of the other (invariant I8). A value must be the one written with the
 * highest version up to that of the grant, or one whose writer never learned the outcome (I7).
 * Every request must have an outcome by the end, unless its node has ended (I9). The callbacks of
 * one generation must be the same on every node that has received them all.
 */
final class HistoryChecker {
  /** The compatible modes of each mode. */
  private static final Map<String, Set<String>> COMPATIBLE =
      Map.of(
          "NL", Set.of("NL", "CR", "CW", "PR", "PW", "EX"),
          "CR", Set.of("NL", "CR", "CW", "PR", "PW"),
          "CW", Set.of("NL", "CR", "CW"),
          "PR", Set.of("NL", "CR", "PR"),
          "PW", Set.of("NL", "CR"),
          "EX", Set.of("NL"));

  private record Key(String resource, String node) {}

  private record Write(long value, long generation, String node) {}

  private record Read(Event event, Detail.Granted grant) {}

  private final List<String> violations = new ArrayList<>();
  private final Map<Key, Set<LockMode>> held = new HashMap<>();
  private final Map<Key, Set<LockMode>> requested = new HashMap<>();
  private final Map<Key, Long> writing = new HashMap<>();
  private final Map<String, Set<Long>> unconfirmedWrites = new HashMap<>();
  private final Map<String, NavigableMap<Long, Write>> writes = new HashMap<>();
  private final Map<String, List<Read>> reads = new HashMap<>();
  private final Map<Key, Long> newestVersion = new HashMap<>();
  private final Map<String, NavigableMap<Long, List<String>>> callbacks = new HashMap<>();
  private final Map<String, Long> frozen = new HashMap<>();

  /**
   * Caches the results of {@link #findPurge}, because an hour's history needs a million lookups.
   */
  private final Map<String, Long> purged = new HashMap<>();

  private final Map<String, Long> latestGrantGeneration = new HashMap<>();
  private final Map<String, Long> leases = new HashMap<>();
  private final Set<String> terminated = new HashSet<>();
  private final Set<Key> requestedAfterEnd = new HashSet<>();

  /**
   * The node that last held each resource in EX, if no other node has held it since. That node may
   * have kept the lock.
   */
  private final Map<String, String> lastExclusive = new HashMap<>();

  private final Set<Key> diedAsWriter = new HashSet<>();
  private final Set<String> mayBeInvalid = new HashSet<>();
  private long grantCount;

  private HistoryChecker() {}

  /** Returns the violations in the history; empty if there are none. */
  static List<String> check(List<Event> events) {
    HistoryChecker checker = new HistoryChecker();
    events.forEach(checker::process);
    checker.checkValues();
    checker.checkCallbacks();
    checker.requested.forEach((key, modes) ->
        checker.violations.add(
            "I9: %s was never told what became of its request for %s of %s"
                .formatted(key.node(), modes, key.resource())));
    return checker.violations;
  }

  private static boolean compatible(LockMode one, LockMode other) {
    return COMPATIBLE.get(one.name()).contains(other.name());
  }

  private void reportViolation(Event event, String text) {
    violations.add("%d %s: %s".formatted(event.time(), event.node(), text));
  }

  private void process(Event event) {
    if (terminated.contains(event.node())) {
      checkTooLate(event);
      return;
    }
    switch (event.detail()) {
      case Detail.Requested request -> onRequest(event, request);
      case Detail.Granted grant -> grant(event, grant);
      case Detail.Settled(String resource) -> requested.remove(new Key(resource, event.node()));
      case Detail.Released(String resource) -> {
        onUnlock(event.node(), resource);
        requested.remove(new Key(resource, event.node()));
        held.remove(new Key(resource, event.node()));
      }
      case Detail.Callback(String text, long generation) -> callback(event, text, generation);
      case Detail.Blocking(String resource) -> {
        if (frozen.containsKey(event.node())) {
          reportViolation(
              event, "a blocking callback of %s between prep and done".formatted(resource));
        }
      }
      case Detail.Lease(long until) -> {
        leases.put(event.node(), until);
        held.keySet().stream()
            .filter(key -> key.node().equals(event.node()))
            .forEach(key -> checkOthers(event, key));
      }
      case Detail.Terminated _ -> end(event.node());
    }
  }

  /** Checks that a request of a node that other nodes consider dead is never granted. */
  private void checkTooLate(Event event) {
    if (event.detail() instanceof Detail.Requested request) {
      requestedAfterEnd.add(new Key(request.resource(), event.node()));
    } else if (event.detail() instanceof Detail.Granted grant
        && requestedAfterEnd.contains(new Key(grant.resource(), event.node()))) {
      reportViolation(
          event, "I4: is granted %s of %s after its end".formatted(grant.mode(), grant.resource()));
    }
  }

  private void onRequest(Event event, Detail.Requested request) {
    Key key = new Key(request.resource(), event.node());
    if (requested.put(key, request.modes()) != null) {
      reportViolation(event, "two requests for " + request.resource());
    }
    if (request.written() != 0) {
      writing.put(key, request.written());
      unconfirmedWrites
          .computeIfAbsent(request.resource(), _ -> new HashSet<>())
          .add(request.written());
    }
  }

  /**
   * Records a write by an unlock, which reports no version, so the write may be anywhere in the
   * order.
   */
  private void onUnlock(String node, String resource) {
    writing.remove(new Key(resource, node));
  }

  private void grant(Event event, Detail.Granted grant) {
    grantCount++;
    latestGrantGeneration.merge(event.node(), grant.generation(), Math::max);
    Key key = new Key(grant.resource(), event.node());
    if (!requested.containsKey(key)) {
      reportViolation(event, "a grant of %s that was not requested".formatted(grant.resource()));
    }
    if (frozen.containsKey(event.node())) {
      reportViolation(
          event,
          "a grant of %s between prep and done of generation %d"
              .formatted(grant.resource(), frozen.get(event.node())));
    }
    long knownGeneration =
        callbacks.getOrDefault(event.node(), new TreeMap<>()).isEmpty()
            ? grant.generation()
            : callbacks.get(event.node()).lastKey();
    if (grant.generation() > knownGeneration) {
      reportViolation(
          event,
          "a grant of generation %d while the node knows %d"
              .formatted(grant.generation(), knownGeneration));
    }
    held.put(key, EnumSet.of(grant.mode()));
    if (grant.mode() == LockMode.EX) {
      lastExclusive.put(grant.resource(), event.node());
    } else if (grant.mode() != LockMode.NL) {
      lastExclusive.remove(grant.resource());
    }
    checkOthers(event, key);
    Long newest = newestVersion.put(key, grant.version());
    if (newest != null && newest > grant.version()) {
      reportViolation(event, "version of %s went back".formatted(grant.resource()));
    }
    if (grant.wrote()) {
      Long requested = writing.remove(key);
      if (requested == null || requested != grant.value()) {
        reportViolation(
            event, "I7: asked to write %d, is told %d".formatted(requested, grant.value()));
      }
      unconfirmedWrites.get(grant.resource()).remove(grant.value());
      Write write = new Write(grant.value(), grant.generation(), event.node());
      if (writes.computeIfAbsent(grant.resource(), _ -> new TreeMap<>()).put(grant.version(), write)
          != null) {
        reportViolation(event, "two writes of %s at one version".formatted(grant.resource()));
      }
    } else {
      reads.computeIfAbsent(grant.resource(), _ -> new ArrayList<>()).add(new Read(event, grant));
      if (!grant.valid() && !mayBeInvalid(grant.resource(), event.time())) {
        reportViolation(
            event,
            "I7: the value of %s is not valid, but no writer died".formatted(grant.resource()));
      }
    }
  }

  private void checkOthers(Event event, Key mine) {
    Set<LockMode> ours = possibleModes(mine);
    if (!hasLease(mine.node(), event.time())) {
      return;
    }
    held.forEach((key, _) -> {
      Set<LockMode> theirs = possibleModes(key);
      if (key.resource().equals(mine.resource())
          && !key.node().equals(mine.node())
          && hasLease(key.node(), event.time())
          && ours.stream().noneMatch(a -> theirs.stream().anyMatch(b -> compatible(a, b)))) {
        reportViolation(
            event,
            "I8: is granted %s of %s while %s holds %s"
                .formatted(ours, mine.resource(), key.node(), theirs));
      }
    });
  }

  private Set<LockMode> possibleModes(Key key) {
    EnumSet<LockMode> modes = EnumSet.noneOf(LockMode.class);
    modes.addAll(held.getOrDefault(key, Set.of()));
    modes.addAll(requested.getOrDefault(key, Set.of()));
    return modes;
  }

  /**
   * Returns whether the node has a lease. A node without one does not act on the locks that it
   * holds.
   */
  private boolean hasLease(String node, long time) {
    return leases.getOrDefault(node, Long.MAX_VALUE) >= time;
  }

  private boolean hasValue(String resource) {
    return writes.containsKey(resource);
  }

  private boolean mayBeInvalid(String resource, long time) {
    return mayBeInvalid.contains(resource)
        || Stream.concat(held.keySet().stream(), requested.keySet().stream())
            .anyMatch(key ->
                key.resource().equals(resource)
                    && !hasLease(key.node(), time)
                    && possibleModes(key).stream().anyMatch(HistoryChecker::isWriteMode));
  }

  private static boolean isWriteMode(LockMode mode) {
    return mode == LockMode.PW || mode == LockMode.EX;
  }

  private void end(String node) {
    terminated.add(node);
    lastExclusive.forEach((resource, owner) -> {
      if (owner.equals(node) && !hasValue(resource)) {
        mayBeInvalid.add(resource);
      }
    });
    frozen.remove(node);
    Set<Key> keys = new HashSet<>(held.keySet());
    keys.addAll(requested.keySet());
    for (Key key : keys) {
      if (key.node().equals(node)) {
        Set<LockMode> modes = possibleModes(key);
        if (modes.stream().anyMatch(HistoryChecker::isWriteMode)) {
          mayBeInvalid.add(key.resource());
        }
        if (!requested.containsKey(key) && modes.stream().allMatch(HistoryChecker::isWriteMode)) {
          diedAsWriter.add(key);
        }
        held.remove(key);
        requested.remove(key);
      }
    }
  }

  private void callback(Event event, String text, long generation) {
    if (text.startsWith("prep")) {
      frozen.put(event.node(), generation);
    } else if (text.startsWith("slot")) {
      if (!frozen.containsKey(event.node())) {
        reportViolation(event, text + " without prep");
      }
    } else if (text.startsWith("done")) {
      frozen.remove(event.node());
    }
    if (!text.startsWith("prep")) {
      callbacks
          .computeIfAbsent(event.node(), _ -> new TreeMap<>())
          .computeIfAbsent(generation, _ -> new ArrayList<>())
          .add(text);
    }
  }

  private void checkValues() {
    reads.forEach((resource, all) -> {
      NavigableMap<Long, Write> confirmedWrites = writes.getOrDefault(resource, new TreeMap<>());
      all.forEach(read -> checkValue(resource, read, lastBefore(confirmedWrites, read)));
    });
  }

  /**
   * Returns the last write before a read. A commit that both writes and reads may read before or
   * after its write.
   */
  private static Map.Entry<Long, Write> lastBefore(
      NavigableMap<Long, Write> confirmedWrites, Read read) {
    long version = read.grant().version();
    Write same = confirmedWrites.get(version);
    return same != null
            && same.node().equals(read.event().node())
            && same.value() != read.grant().value()
        ? confirmedWrites.lowerEntry(version)
        : confirmedWrites.floorEntry(version);
  }

  private void checkValue(String resource, Read read, Map.Entry<Long, Write> last) {
    Detail.Granted grant = read.grant();
    long expected = last == null ? 0 : last.getValue().value();
    boolean isUnconfirmed =
        unconfirmedWrites.getOrDefault(resource, Set.of()).contains(grant.value());
    if (grant.value() != expected && !isUnconfirmed) {
      reportViolation(
          read.event(),
          "I7: reads %d of %s at version %d, but %d was written last"
              .formatted(grant.value(), resource, grant.version(), expected));
    }
    long written = last == null ? 0 : last.getValue().generation();
    if (grant.valid() && !isUnconfirmed) {
      for (Key key : diedAsWriter) {
        long purged = purgeGeneration(key.node());
        if (key.resource().equals(resource)
            && purged > written
            && purged <= grant.generation()
            && newestVersion.get(key) < grant.version()) {
          reportViolation(
              read.event(),
              "I7: the value of %s is valid though its writer %s died in generation %d"
                  .formatted(resource, key.node(), purged));
        }
      }
    }
  }

  /**
   * Returns the generation in which the other nodes were notified of the node's death, or infinity
   * if there is none.
   */
  private long purgeGeneration(String node) {
    return purged.computeIfAbsent(node, this::findPurge);
  }

  private long findPurge(String incarnation) {
    // Callbacks contain only the node number, which later incarnations reuse. The first
    // departure after a grant is therefore the one that belongs to this incarnation.
    List<String> name = Splitter.on(' ').splitToList(incarnation);
    String number = name.get(1);
    boolean numberIsReused = name.size() > 2;
    long last = callbacks.values().stream().mapToLong(NavigableMap::lastKey).max().orElse(0);
    for (long generation = latestGrantGeneration.get(incarnation) + 1;
        generation <= last;
        generation++) {
      List<String> texts = callbacksIn(generation);
      if (texts.stream().anyMatch(text -> text.endsWith(" of node " + number))) {
        return generation;
      }
      if ((numberIsReused && texts.isEmpty())
          || texts.stream().anyMatch(text -> text.matches("(left|joined) " + number + " .*"))) {
        break;
      }
    }
    return Long.MAX_VALUE;
  }

  private List<String> callbacksIn(long generation) {
    return callbacks.values().stream()
        .flatMap(received -> received.getOrDefault(generation, List.of()).stream())
        .toList();
  }

  private void checkCallbacks() {
    Map<Long, List<String>> agreed = new HashMap<>();
    callbacks.forEach((node, received) -> {
      long before = received.isEmpty() ? 0 : received.firstKey() - 1;
      for (Map.Entry<Long, List<String>> one : received.entrySet()) {
        if (one.getKey() != before + 1) {
          violations.add("%s has not heard of generation %d".formatted(node, before + 1));
        }
        before = one.getKey();
        List<String> other = agreed.putIfAbsent(one.getKey(), one.getValue());
        boolean partlyReceived =
            terminated.contains(node) && one.getKey().equals(received.lastKey());
        if (other != null && !other.equals(one.getValue()) && !partlyReceived) {
          violations.add(
              "generation %d is %s on %s, %s elsewhere"
                  .formatted(one.getKey(), one.getValue(), node, other));
        }
      }
    });
  }

  long grantCount() {
    return grantCount;
  }
}
