package io.mirrorctl.node.daemon;

import io.mirrorctl.core.env.Env;
import io.mirrorctl.dlm.cluster.ClusterNode;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;
import java.util.concurrent.ConcurrentSkipListMap;
import java.util.function.BooleanSupplier;

/**
 * Arrays that were in use and come back: when the node is in its cluster again, or when their disks
 * answer again.
 *
 * <p>Threading: any thread; attempts to return run on threads of the environment.
 */
final class AwayArrays {
  private static final System.Logger LOG = System.getLogger(AwayArrays.class.getName());

  /** For so long an array that comes back waits for its spares. */
  private static final long SPARES_MILLIS = 120_000;

  private static final String PATH_LOST = "path-lost";

  private final ConcurrentSkipListMap<String, Away> away = new ConcurrentSkipListMap<>();
  private final DiskSearch search;
  private final Door door;
  private final Env env;
  private final ReassemblyBackoff returns;

  /**
   * An array that was in use.
   *
   * @param shared with other nodes
   * @param pathLost given up for its disks, not by the end of the node's incarnation
   * @param sinceMillis by the environment
   */
  record Away(
      Reassembly reassembly,
      ArraySummary last,
      String reason,
      boolean shared,
      boolean pathLost,
      long sinceMillis) {

    String name() {
      return reassembly.request().array();
    }

    String text() {
      return pathLost
          ? "%s is not in use here until its disks answer again, which assemble tries at once: %s"
              .formatted(name(), reason)
          : "%s is not in use here until this node is back in its cluster: %s"
              .formatted(name(), reason);
    }

    /** The node is back, and this array is not. */
    private Away forItsDisks(String why) {
      return new Away(reassembly, last.gone(PATH_LOST), why, shared, true, sinceMillis);
    }
  }

  /** Takes arrays into use again. */
  interface Door {
    /**
     * Does so, unless the array is no longer {@linkplain AwayArrays#has away}.
     *
     * @param now the request, with the disks that are there
     * @param unwanted asked when nothing else can come in between
     * @return whether the array is in use again
     */
    boolean back(Away gone, NodeRequest.Assemble now, BooleanSupplier unwanted) throws IOException;

    /** Whether no more arrays are taken into use. */
    boolean isShut();
  }

  AwayArrays(DiskSearch search, Door door, Env env) {
    this.search = search;
    this.door = door;
    this.env = env;
    this.returns = new ReassemblyBackoff(this::tryReturn, env);
  }

  Optional<Away> of(String name) {
    return Optional.ofNullable(away.get(name));
  }

  /** Whether this very absence lasts. */
  boolean has(Away gone) {
    return gone.equals(away.get(gone.name()));
  }

  /** As they were. */
  List<ArraySummary> last() {
    return away.values().stream().map(Away::last).toList();
  }

  /** How they come back. */
  List<Reassembly> comebacks() {
    return away.values().stream().map(Away::reassembly).toList();
  }

  /** What keeps them out of use. */
  List<WaitSources.Away> reasons() {
    return away.values().stream()
        .map(gone ->
            new WaitSources.Away(
                gone.name(),
                gone.reason(),
                gone.pathLost() ? WaitSources.Away.Cause.PATH_LOST : WaitSources.Away.Cause.HALTED,
                OptionalLong.of(env.millis() - gone.sinceMillis())))
        .toList();
  }

  /** An absence of an array that begins now, as it is now. */
  Away begin(NodeArray array, String reason, boolean pathLost) {
    return new Away(
        Reassembly.of(array),
        ArraySummary.of(array, List.of(), Optional.empty()).gone(pathLost ? PATH_LOST : "halted"),
        reason,
        array.shared().isPresent(),
        pathLost,
        env.millis());
  }

  void put(Away gone) {
    away.put(gone.name(), gone);
  }

  /** The array is in use again, or not to come back; false if it was not away. */
  boolean forget(String name) {
    return away.remove(name) != null;
  }

  /** None that other nodes have, too, comes back any more. */
  void forgetShared() {
    away.values().removeIf(Away::shared);
  }

  /** None comes back any more. */
  void clear() {
    away.clear();
  }

  /** Tries it again after a while, until it is back or forgotten. */
  void tryLater(String name) {
    returns.lost(name);
  }

  /** True if there is nothing left to do. */
  private boolean tryReturn(String name) {
    Away gone = away.get(name);
    if (gone == null || !gone.pathLost()) {
      return true;
    }
    try {
      if (door.back(gone, now(gone), () -> false)) {
        LOG.log(Level.INFO, "{0}: its disks answer again, it is back in use", name);
      }
      return true;
    } catch (IOException | RuntimeException e) {
      LOG.log(Level.INFO, "{0} is not back in use yet: {1}", name, e.getMessage());
      return false;
    }
  }

  /** The node is in its cluster again: brings back what it had in use there. */
  void rejoined(ClusterNode node) {
    BooleanSupplier over = () -> node.ended().isPresent();
    for (Away gone : away.values().stream().filter(one -> !one.pathLost()).toList()) {
      if (over.getAsBoolean() || door.isShut()) {
        return;
      }
      try {
        boolean _ = door.back(gone, now(gone), over);
      } catch (IOException | RuntimeException e) {
        LOG.log(Level.WARNING, "{0} is not back in use yet: {1}", gone.name(), e.getMessage());
        if (!over.getAsBoolean()
            && away.replace(gone.name(), gone, gone.forItsDisks(e.getMessage()))) {
          tryLater(gone.name());
        }
      }
    }
  }

  /**
   * What can be done of the request now; may take long. Spares are waited for long enough for a
   * disk that comes up after its node does.
   */
  private NodeRequest.Assemble now(Away gone) throws IOException {
    boolean awaitsSpares = env.millis() - gone.sinceMillis() < SPARES_MILLIS;
    return (awaitsSpares ? gone.reassembly() : gone.reassembly().withoutSpares()).now(search);
  }
}
