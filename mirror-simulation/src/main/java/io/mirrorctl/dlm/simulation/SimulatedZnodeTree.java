package io.mirrorctl.dlm.simulation;

import io.mirrorctl.dlm.store.Bytes;
import io.mirrorctl.dlm.store.CommitResult.Reason;
import io.mirrorctl.dlm.store.EntryVersionArithmetic;
import io.mirrorctl.dlm.store.StoreChangeEvent;
import io.mirrorctl.dlm.store.StoreEntry;
import io.mirrorctl.dlm.store.StoreOp;
import io.mirrorctl.dlm.store.StorePath;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;

/**
 * A versioned tree that keeps the state of every entry after each commit. Commits are numbered from
 * 1.
 */
final class SimulatedZnodeTree {
  private record Version(int commit, Optional<StoreEntry> entry) {}

  private final TreeMap<String, List<Version>> histories = new TreeMap<>();
  private final List<List<StoreChangeEvent>> commits = new ArrayList<>();

  /** Returns the number of the last commit. */
  int head() {
    return commits.size();
  }

  /** Returns the changes that a commit made. */
  List<StoreChangeEvent> changes(int commit) {
    return commits.get(commit - 1);
  }

  /** Returns an entry as it was after the given commit. */
  Optional<StoreEntry> entry(String path, int commit) {
    List<Version> history = histories.getOrDefault(path, List.of());
    for (int i = history.size() - 1; i >= 0; i--) {
      if (history.get(i).commit <= commit) {
        return history.get(i).entry;
      }
    }
    return Optional.empty();
  }

  /** Returns the names of an entry's direct children as they were after the given commit. */
  List<String> children(String path, int commit) {
    String prefix = path.equals(StorePath.ROOT) ? path : path + "/";
    var names = new ArrayList<String>();
    for (String descendant : histories.tailMap(prefix, false).keySet()) {
      if (!descendant.startsWith(prefix)) {
        break;
      }
      if (descendant.indexOf('/', prefix.length()) < 0 && entry(descendant, commit).isPresent()) {
        names.add(descendant.substring(prefix.length()));
      }
    }
    return names;
  }

  /** Returns the paths of a session's ephemeral entries. */
  List<String> ephemerals(long session) {
    return histories.keySet().stream()
        .filter(path -> entry(path, head()).filter(e -> e.session() == session).isPresent())
        .toList();
  }

  /** A commit that is being prepared. */
  final class Draft {
    private final long session;
    private final Map<String, Optional<StoreEntry>> entries = new HashMap<>();
    private final List<StoreChangeEvent> changes = new ArrayList<>();

    Draft(long session) {
      this.session = session;
    }

    /** Adds an operation to the draft, or returns the reason why it is refused. */
    Optional<Reason> add(StoreOp op) {
      return switch (op) {
        case StoreOp.Check(var path, var version) -> mismatch(path, version);
        case StoreOp.Create(var path, var data, var lifetime) -> create(path, data, lifetime);
        case StoreOp.Put(var path, var data, var version) -> {
          Optional<Reason> mismatch = mismatch(path, version);
          if (mismatch.isEmpty()) {
            StoreEntry old = currentEntry(path).orElseThrow();
            put(
                path,
                Optional.of(
                    new StoreEntry(data, EntryVersionArithmetic.next(version), old.session())));
            changes.add(new StoreChangeEvent(path, StoreChangeEvent.Kind.CHANGED));
          }
          yield mismatch;
        }
        case StoreOp.Delete(var path, var version) -> {
          Optional<Reason> mismatch = mismatch(path, version);
          if (mismatch.isEmpty() && hasChildren(path)) {
            mismatch = Optional.of(Reason.NOT_EMPTY);
          }
          if (mismatch.isEmpty()) {
            put(path, Optional.empty());
            changes.add(new StoreChangeEvent(path, StoreChangeEvent.Kind.DELETED));
          }
          yield mismatch;
        }
      };
    }

    private Optional<Reason> create(String path, Bytes data, StoreOp.Lifetime lifetime) {
      if (currentEntry(path).isPresent()) {
        return Optional.of(Reason.EXISTS);
      }
      String parent = StorePath.parent(path);
      if (!parent.equals(StorePath.ROOT)) {
        Optional<StoreEntry> parentEntry = currentEntry(parent);
        if (parentEntry.isEmpty()) {
          return Optional.of(Reason.NO_ENTRY);
        }
        if (parentEntry.get().session() != 0) {
          return Optional.of(Reason.PARENT_EPHEMERAL);
        }
      }
      put(
          path,
          Optional.of(
              new StoreEntry(data, 0, lifetime == StoreOp.Lifetime.EPHEMERAL ? session : 0)));
      changes.add(new StoreChangeEvent(path, StoreChangeEvent.Kind.CREATED));
      return Optional.empty();
    }

    private Optional<Reason> mismatch(String path, int version) {
      Optional<StoreEntry> entry = currentEntry(path);
      if (entry.isEmpty()) {
        return Optional.of(Reason.NO_ENTRY);
      }
      return entry.get().version() == version
          ? Optional.empty()
          : Optional.of(Reason.OTHER_VERSION);
    }

    private boolean hasChildren(String path) {
      boolean kept =
          children(path, head()).stream()
              .anyMatch(name -> currentEntry(path + "/" + name).isPresent());
      return kept
          || entries.entrySet().stream()
              .anyMatch(e -> e.getValue().isPresent() && StorePath.parent(e.getKey()).equals(path));
    }

    private Optional<StoreEntry> currentEntry(String path) {
      Optional<StoreEntry> changed = entries.get(path);
      return changed == null ? entry(path, head()) : changed;
    }

    private void put(String path, Optional<StoreEntry> entry) {
      entries.put(path, entry);
    }

    /** Applies the draft and returns the number of the commit. */
    int commit() {
      commits.add(List.copyOf(changes));
      entries.forEach((path, entry) ->
          histories.computeIfAbsent(path, _ -> new ArrayList<>()).add(new Version(head(), entry)));
      return head();
    }
  }
}
