package io.mirrorctl.dlm.zookeeper;

import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.function.Consumer;
import org.apache.zookeeper.AddWatchMode;
import org.apache.zookeeper.AsyncCallback.VoidCallback;
import org.apache.zookeeper.Op;
import org.apache.zookeeper.WatchedEvent;
import org.apache.zookeeper.Watcher;
import org.apache.zookeeper.ZooKeeper;

/**
 * The ZooKeeper session of a store. The store either owns the session or borrows it from an
 * application.
 */
interface ZooKeeperSessionHandle {
  /** Returns the client, which is bound to one session. */
  ZooKeeper session();

  /** Returns the connect string, for use in log and error messages. */
  String servers();

  /** Sends a transaction once, without retrying it. */
  void commit(List<Op> ops, SingleSessionZooKeeper.CommitCallback callback);

  void addWatch(String znode, Watcher watcher, AddWatchMode mode, VoidCallback callback);

  /** Removes all of this store's watches on a znode. */
  void removeWatches(String znode);

  /**
   * Sets the listener for session events. The listener is notified even if the session has already
   * ended.
   */
  void setEventListener(Consumer<WatchedEvent> events);

  /** Starts to remove the store's ephemeral znodes and watches, and returns immediately. */
  void close();

  /** Returns a future that completes when the cleanup started by {@link #close} has finished. */
  CompletableFuture<Void> closed();
}
