package io.mirrorctl.cli.turn;

import io.mirrorctl.node.answer.CommandException;
import java.io.IOException;
import java.time.Duration;
import java.util.List;
import java.util.Optional;
import java.util.Set;

/**
 * A host's turn to restart its services. At most one host of a cluster has the turn.
 *
 * <p>Threading: one thread.
 */
public interface UpgradeTurn extends AutoCloseable {
  /** The kinds of service whose restart affects other hosts. */
  enum Service {
    ZOOKEEPER,
    /** The server of a disk or a pool. */
    DISK_SERVER,
    NODE
  }

  /**
   * The operator's choices.
   *
   * @param timeout the limit for each wait
   * @param allowOutage whether to proceed, as a single host does, where waiting cannot make a
   *     restart safe
   */
  record Options(Optional<Duration> timeout, boolean allowOutage) {}

  /**
   * Waits until this host has the turn and the cluster can do without the given services. Call this
   * immediately before each restart, because the permission expires.
   *
   * @param remaining the kinds of the services that are still to be restarted, including the next
   * @throws CommandException with {@code PROTECTED} if waiting cannot make the restart safe, or
   *     with {@code FAILED} after the timeout
   */
  void awaitPermission(Set<Service> remaining) throws IOException, InterruptedException;

  /**
   * Waits until this host has recovered from its restarts, and ends its turn. Call this even if
   * nothing was restarted, because an interrupted command may have left the turn unfinished.
   *
   * @throws CommandException with {@code FAILED} after the timeout
   */
  void finish() throws IOException, InterruptedException;

  /**
   * Returns what {@link #awaitPermission} would wait for now, and changes nothing.
   *
   * @throws CommandException with {@code PROTECTED} if waiting cannot make the restart safe
   */
  List<String> preview(Set<Service> services) throws IOException, InterruptedException;

  /**
   * Ends the turn of a host whose command no longer runs, and returns a description of the result.
   *
   * @throws CommandException if another host has the turn, or the command still runs
   */
  String release(String host) throws IOException, InterruptedException;

  /** Disconnects. An unfinished turn stays reserved, as it does if the process is killed. */
  @Override
  void close();
}
