package io.mirrorctl.node.daemon;

import com.fasterxml.jackson.annotation.JsonInclude;
import java.util.List;
import java.util.Optional;
import java.util.OptionalLong;

/**
 * A waiting operation and the reason for the wait. The names of the record components are the JSON
 * keys.
 *
 * @param array the affected array; empty if the wait concerns the node
 * @param who the waiting operation, such as "the oldest of 3 client requests"
 * @param what the resource or event that the operation is waiting for
 * @param by the party that the operation is waiting for, because that party holds the resource or
 *     has to act
 * @param millis the duration of the wait; empty if unknown
 * @param atLeast whether the duration is only a lower bound
 * @param advice what the operator can do about the wait
 * @param because the other waiting operations that cause this wait
 */
@JsonInclude(JsonInclude.Include.ALWAYS)
public record BlockedOperation(
    Optional<String> array,
    String who,
    String what,
    Optional<String> by,
    OptionalLong millis,
    boolean atLeast,
    Optional<String> advice,
    List<BlockedOperation> because) {

  /**
   * The start of {@code who} for a command. Clients of every release recognize a waiting command by
   * it, and earlier ones reject additional keys, so it must not be reworded.
   */
  private static final String COMMAND_PREFIX = "the command ";

  public BlockedOperation {
    because = List.copyOf(because);
  }

  public static BlockedOperation of(String who, String what) {
    return new BlockedOperation(
        Optional.empty(),
        who,
        what,
        Optional.empty(),
        OptionalLong.empty(),
        false,
        Optional.empty(),
        List.of());
  }

  /** Returns the wait of an operator's command. */
  public static BlockedOperation ofCommand(String command, String what) {
    return of(COMMAND_PREFIX + command, what);
  }

  /** Returns whether the waiting operation is an operator's command. */
  public boolean concernsCommand() {
    return who.startsWith(COMMAND_PREFIX);
  }

  public BlockedOperation in(String name) {
    return new BlockedOperation(Optional.of(name), who, what, by, millis, atLeast, advice, because);
  }

  public BlockedOperation by(String holder) {
    return new BlockedOperation(
        array, who, what, Optional.of(holder), millis, atLeast, advice, because);
  }

  public BlockedOperation since(long waited) {
    return new BlockedOperation(
        array, who, what, by, OptionalLong.of(waited), false, advice, because);
  }

  public BlockedOperation atLeast(long since) {
    return new BlockedOperation(
        array, who, what, by, OptionalLong.of(since), true, advice, because);
  }

  public BlockedOperation advising(String text) {
    return new BlockedOperation(array, who, what, by, millis, atLeast, Optional.of(text), because);
  }

  public BlockedOperation because(List<BlockedOperation> reasons) {
    return new BlockedOperation(array, who, what, by, millis, atLeast, advice, reasons);
  }

  /**
   * Returns whether this operation, or any operation that blocks it, has waited for at least the
   * given time. A wait of unknown duration counts as long enough.
   */
  public boolean hasLasted(long minMillis) {
    return millis.isEmpty()
        || millis.getAsLong() >= minMillis
        || because.stream().anyMatch(reason -> reason.hasLasted(minMillis));
  }
}
