package io.mirrorctl.nbd.failover;

import io.mirrorctl.nbd.ExclusiveClientAttachLock.Client;

/**
 * The actions that a host takes for one array, as directed by its {@link FailoverLease}. Each
 * action supersedes the one before it, even if that has not finished. An action can be requested
 * again, for example after a restart of the supervisor.
 *
 * <p>Threading: the methods are called on the loop that renews all leases of the host, so they must
 * not block.
 */
public interface FailoverHost {
  /**
   * Stores the state that must survive a restart of the supervisor, but not a reboot. The lease
   * calls this method after each renewal, and before each action. Services must not run beyond the
   * checkpoint's deadline.
   */
  void save(FailoverLease.Checkpoint checkpoint);

  /**
   * Attaches the array as the given client, mounts it and starts the services, skipping what is
   * already in place. The host keeps trying to attach. It reports the result with {@link
   * FailoverLease#started} or {@link FailoverLease#failed}.
   */
  void start(Client client);

  /**
   * Kills the services and removes the address, because the lease has run out. The mount and the
   * replay log stay, since a renewal may still succeed.
   */
  void lapse();

  /**
   * Stops the services, removes the address, and unmounts, flushes and detaches the array. The host
   * reports the result with {@link FailoverLease#stopped} or {@link FailoverLease#stopFailed}.
   *
   * @param force whether to kill processes that keep the file system busy
   */
  void stop(boolean force);

  /**
   * Aborts the device, kills the services, removes the address, unmounts lazily and discards the
   * replay log. The host then calls {@link FailoverLease#stopped}.
   */
  void abort(String reason);

  /**
   * Installs changed settings. This supersedes no action. Services that run change only as far as
   * necessary, and from now on, no start uses the earlier settings. The host reports the result
   * with {@link FailoverLease#installed} or {@link FailoverLease#installFailed}.
   */
  void install(FailoverSettings settings);

  /** Prepares what shortens a start, because the holder is silent. It must not touch the array. */
  default void expectTakeover() {}

  /** Returns whether this host may become the holder, which it may not while it shuts down. */
  default boolean mayAcquire() {
    return true;
  }
}
