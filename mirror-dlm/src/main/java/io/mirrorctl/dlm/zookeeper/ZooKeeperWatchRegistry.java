package io.mirrorctl.dlm.zookeeper;

import io.mirrorctl.core.env.Loop;
import io.mirrorctl.dlm.store.StoreChangeEvent;
import io.mirrorctl.dlm.store.WatchDepth;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.Consumer;
import org.apache.zookeeper.AddWatchMode;
import org.apache.zookeeper.AsyncCallback.VoidCallback;
import org.apache.zookeeper.WatchedEvent;
import org.apache.zookeeper.Watcher;

/**
 * The table of a session's watches. The ZooKeeper servers keep one watch for each combination of
 * path and depth (recursive or non-recursive), regardless of the number of listeners. All listeners
 * with the same path and depth must therefore share one watcher. If each listener had its own
 * watcher, the servers would keep sending events after a listener's watcher was removed.
 *
 * <p>Threading: the table is confined to the event loop.
 */
final class ZooKeeperWatchRegistry {
  private record Key(String path, WatchDepth depth) {}

  /** The watcher that is shared by all listeners for one path and depth. */
  private final class SharedWatcher implements Watcher {
    private final List<Consumer<StoreChangeEvent>> listeners = new ArrayList<>();

    /** Forwards a watch event to the store's event loop. Called on ZooKeeper's event thread. */
    @Override
    public void process(WatchedEvent event) {
      toChangeEvent(event).ifPresent(change -> loop.execute(() -> notifyListeners(change)));
    }

    private void notifyListeners(StoreChangeEvent change) {
      List.copyOf(listeners).forEach(listener -> listener.accept(change));
    }
  }

  private final ZooKeeperSessionHandle session;
  private final RootZnode root;
  private final Loop loop;
  private final Map<Key, SharedWatcher> watchers = new HashMap<>();

  ZooKeeperWatchRegistry(ZooKeeperSessionHandle session, RootZnode root, Loop loop) {
    this.session = session;
    this.root = root;
    this.loop = loop;
  }

  /**
   * Adds a listener. The listener starts to receive changes once the watch has been {@link
   * #register registered}.
   */
  void add(String path, WatchDepth depth, Consumer<StoreChangeEvent> listener) {
    watchers
        .computeIfAbsent(new Key(path, depth), _ -> new SharedWatcher())
        .listeners
        .add(listener);
  }

  /** Registers the watch with the servers. */
  void register(String path, WatchDepth depth, VoidCallback callback) {
    AddWatchMode mode =
        switch (depth) {
          case ENTRY -> AddWatchMode.PERSISTENT;
          case SUBTREE -> AddWatchMode.PERSISTENT_RECURSIVE;
        };
    session.addWatch(root.znode(path), watchers.get(new Key(path, depth)), mode, callback);
  }

  /**
   * Removes a listener. A path's watches stay on the servers until the path has no listeners left.
   * The path's recursive and non-recursive watches are then removed together, because ZooKeeper
   * before 3.9 cannot remove them separately.
   */
  void remove(String path, WatchDepth depth, Consumer<StoreChangeEvent> listener) {
    var key = new Key(path, depth);
    SharedWatcher watch = watchers.get(key);
    if (watch != null && watch.listeners.remove(listener) && watch.listeners.isEmpty()) {
      watchers.remove(key);
      if (watchers.keySet().stream().noneMatch(other -> other.path.equals(path))) {
        session.removeWatches(root.znode(path));
      }
    }
  }

  private Optional<StoreChangeEvent> toChangeEvent(WatchedEvent event) {
    return switch (event.getType()) {
      case NodeCreated -> toChangeEvent(event, StoreChangeEvent.Kind.CREATED);
      case NodeDataChanged -> toChangeEvent(event, StoreChangeEvent.Kind.CHANGED);
      case NodeDeleted -> toChangeEvent(event, StoreChangeEvent.Kind.DELETED);
      default -> Optional.empty();
    };
  }

  private Optional<StoreChangeEvent> toChangeEvent(WatchedEvent event, StoreChangeEvent.Kind kind) {
    String entry = root.entry(event.getPath());
    return entry.equals("/") ? Optional.empty() : Optional.of(new StoreChangeEvent(entry, kind));
  }
}
