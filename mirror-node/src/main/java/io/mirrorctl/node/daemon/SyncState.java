package io.mirrorctl.node.daemon;

import com.fasterxml.jackson.annotation.JsonProperty;
import io.mirrorctl.core.env.Api;
import java.util.Optional;

/**
 * The progress of a resync, rebuild or check. If another {@linkplain #node node} performs the
 * action, the values are a few seconds old; see also {@link #hasProgress}.
 *
 * @param action resync, recovery, check, repair or checksums. The constructor also accepts a {@link
 *     #description}, which names the node.
 * @param percent 0 to 100, with one decimal place
 * @param etaSeconds the estimated remaining time, or -1 if unknown
 * @param mismatchBytes the number of mismatched bytes that a check or repair has found so far
 */
@Api
public record SyncState(
    String action,
    double percent,
    long bytesPerSecond,
    long etaSeconds,
    boolean paused,
    long mismatchBytes) {

  private static final String BY = " by ";

  /**
   * Returns the name of the node that performs the action, or empty if that is the queried node
   * itself.
   */
  public Optional<String> node() {
    int by = action.indexOf(BY);
    return by < 0 ? Optional.empty() : Optional.of(action.substring(by + BY.length()));
  }

  /**
   * Returns a description of the action. If another node performs the action, the description
   * includes that node's name, as in "recovery by n1". The action and the node name are sent over
   * the control socket as one string, because earlier releases reject additional JSON keys.
   */
  @JsonProperty("action")
  public String description() {
    return action;
  }

  /** Returns this state as the other nodes report it, if the given node performs the action. */
  public SyncState by(String node) {
    return new SyncState(
        action() + BY + node, percent, bytesPerSecond, etaSeconds, paused, mismatchBytes);
  }

  /**
   * Returns false if the numbers are 0 because another node has not reported any progress. Nodes of
   * earlier releases never report it.
   */
  public boolean hasProgress() {
    return node().isEmpty() || percent > 0 || bytesPerSecond > 0 || paused;
  }

  /** Returns the name of the sync action; equivalent to {@link #action}. */
  public String work() {
    return action();
  }

  /**
   * Returns the action without the name of the node that performs it: resync, recovery, check,
   * repair or checksums.
   */
  @Override
  public String action() {
    int by = action.indexOf(BY);
    return by < 0 ? action : action.substring(0, by);
  }
}
