package io.mirrorctl.node.answer;

import com.google.common.base.Strings;
import com.google.common.base.Throwables;
import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.block.DeviceException;
import io.mirrorctl.dlm.store.OutcomeUnknownException;
import io.mirrorctl.dlm.store.SessionLostException;
import java.io.IOException;
import java.io.InterruptedIOException;
import java.io.UncheckedIOException;
import java.nio.file.AccessDeniedException;
import java.nio.file.FileSystemException;
import java.nio.file.NoSuchFileException;
import java.util.Optional;

/**
 * The exit status and error message that the user sees when a command fails with an exception. No
 * other class converts exceptions to messages and exit statuses. This class is used both by
 * commands and by nodes that respond to requests.
 *
 * @param text one line without control characters, in the form {@code WHAT: WHY; what to do}
 */
public record CommandFailure(ExitCode code, String text) {

  /** Replaces the store's own text, whose paths and session IDs do not help an operator. */
  private static final String NO_ZOOKEEPER =
      "contact with ZooKeeper was lost; mirrorctl nodes shows when the node is back in its cluster";

  public CommandFailure {
    text = TerminalTextEscaper.escape(text);
  }

  /** Converts any exception to a failure. */
  public static CommandFailure of(Throwable e) {
    CommandFailure failure = describe(e);
    return lostZooKeeper(e)
        .map(Throwable::getMessage)
        .map(detail ->
            new CommandFailure(failure.code(), failure.text().replace(detail, NO_ZOOKEEPER)))
        .orElse(failure);
  }

  /** Returns the cause of a failure that reports the loss of a ZooKeeper connection or session. */
  public static Optional<Throwable> lostZooKeeper(Throwable e) {
    return Throwables.getCausalChain(e).stream()
        .filter(cause ->
            cause instanceof SessionLostException || cause instanceof OutcomeUnknownException)
        .findFirst();
  }

  private static CommandFailure describe(Throwable e) {
    return switch (e) {
      case CommandException c -> new CommandFailure(c.code(), c.getMessage());
      case ArrayException a ->
          new CommandFailure(
              a.reason() == ArrayException.Reason.PROTECTED ? ExitCode.PROTECTED : ExitCode.FAILED,
              a.getMessage());
      case DeviceException d -> failed(withAdvice(d));
      case NoSuchFileException f -> failed(f.getFile() + ": no such file or directory");
      case AccessDeniedException f ->
          failed(f.getFile() + ": permission denied; run as a user with access, usually root");
      case FileSystemException f ->
          failed(f.getReason() == null ? f.getFile() + " cannot be used" : f.getMessage());
      case InterruptedIOException i -> failed("interrupted" + messageSuffix(i));
      case InterruptedException _ -> failed("interrupted");
      case UncheckedIOException u -> of(u.getCause());
      case IOException i -> failed(i.getMessage() == null ? i.toString() : i.getMessage());
      default ->
          failed(
              "internal error: %s; this is a bug, please report it with the output of --debug"
                  .formatted(e));
    };
  }

  private static CommandFailure failed(String text) {
    return new CommandFailure(ExitCode.FAILED, text);
  }

  private static String messageSuffix(IOException e) {
    return Strings.isNullOrEmpty(e.getMessage()) ? "" : ": " + e.getMessage();
  }

  /** Returns the exception's message, and appends general advice unless the message has its own. */
  private static String withAdvice(DeviceException e) {
    String message = e.getMessage();
    if (e.isSelfExplanatory()
        || Throwables.getCausalChain(e).stream().anyMatch(ArrayException.class::isInstance)) {
      return message;
    }
    if (e.isNoSuchFile()) {
      return message + "; check the name (to create a file, run truncate -s SIZE FILE)";
    }
    return switch (e.failure()) {
      case NO_SPACE -> message + "; free some space on the underlying file system and try again";
      case READ_ONLY ->
          message
              + (e.isReadOnlyFileSystem()
                  ? "; remount the file system read-write, or use the disk read-only"
                      + " (assemble --readonly)"
                  : "; run as a user with write permission, often root");
      case MEDIUM ->
          message + "; the disk is failing at that location, or its file system is damaged";
      case BUSY -> message + "; first stop the program that is using it";
      case GONE -> message + "; check that the disk or its server is reachable";
      case TIMEOUT -> message + "; check that the disk or its server still works";
      case VOLATILE_LOSS, NOT_SUPPORTED, INVALID, CLOSED, OTHER -> message;
    };
  }
}
