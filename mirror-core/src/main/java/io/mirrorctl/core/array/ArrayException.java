package io.mirrorctl.core.array;

import com.google.common.base.Throwables;
import com.google.common.collect.ImmutableSet;
import io.mirrorctl.core.env.Api;
import io.mirrorctl.core.env.Internal;
import java.io.IOException;
import java.util.EnumSet;
import java.util.List;
import java.util.Set;
import org.jspecify.annotations.Nullable;

/**
 * Thrown when an operation on an array, or a request to create or assemble an array, was not
 * carried out. Nothing was changed.
 */
@Api
public final class ArrayException extends IOException {
  private static final long serialVersionUID = 1L;

  /** The reason why the operation was not carried out. */
  public enum Reason {
    /**
     * The operation is impossible, for example because a disk is unreadable, the member does not
     * exist, or the array's state does not allow the operation.
     */
    FAILED,
    /** The operation is possible but might destroy data. The message says what is at risk. */
    PROTECTED
  }

  /** The action that the caller must take to start an array after its assembly has been refused. */
  public enum Remedy {
    /** No specific remedy is indicated; the exception's message explains what to do. */
    UNSPECIFIED,
    /** Members are missing, but the array can be started in degraded mode without them. */
    DEGRADED_START,
    /**
     * Starting the array degraded would not help, so an operator has to intervene, usually by
     * forcing the operation.
     */
    OPERATOR
  }

  /** A command-line option that a message offers as a way to proceed. */
  @Internal
  public enum Option {
    RUN("--run"),
    FORCE("--force"),
    READ_ONLY("--readonly"),
    SIZE("--size"),
    NO_UNDO("--no-undo"),
    ERASE("--erase"),
    NO_CHECKSUMS("--no-checksums"),
    INITIATORS_STOPPED("--initiators-stopped");

    private final String flag;

    Option(String flag) {
      this.flag = flag;
    }

    /** Returns the option as it is written on the command line. */
    public String flag() {
      return flag;
    }
  }

  /** A limit that a request has exceeded. */
  @Internal
  public enum Limit {
    /** The pools lack the space, or there are too many volumes or snapshots. */
    CAPACITY,
    /** The array can never have the requested size. */
    SIZE
  }

  private final Reason reason;
  private final Remedy remedy;

  /** The length of the prefix that {@link #about} added to the message. */
  private int prefixLength;

  private ImmutableSet<Option> options = ImmutableSet.of();
  private @Nullable Limit limit;

  private ArrayException(Reason reason, String message, Throwable cause) {
    this(reason, Remedy.UNSPECIFIED, message, cause);
  }

  private ArrayException(Reason reason, Remedy remedy, String message, Throwable cause) {
    super(message, cause);
    this.reason = reason;
    this.remedy = remedy;
  }

  /** Returns an exception for an operation that is impossible. */
  @Internal
  public static ArrayException failed(String message) {
    return new ArrayException(Reason.FAILED, message, null);
  }

  /** Returns an exception for an operation that is impossible because of another error. */
  @Internal
  public static ArrayException failed(String message, Throwable cause) {
    return new ArrayException(Reason.FAILED, message, cause);
  }

  /** Returns an exception for an operation that is refused to protect data. */
  @Internal
  public static ArrayException refused(String message) {
    return new ArrayException(Reason.PROTECTED, message, null);
  }

  /** Returns an equivalent exception whose message begins with the name of the array. */
  @Internal
  public ArrayException about(String array) {
    if (getMessage().startsWith(array + " ") || getMessage().startsWith(array + ":")) {
      return this;
    }
    String prefix = array + ": ";
    var named = new ArrayException(reason, prefix + getMessage(), this);
    named.prefixLength = prefix.length();
    return named;
  }

  /** Returns the message without the name of the array, if {@link #about} added that name. */
  @Internal
  public String withoutArrayName() {
    return getMessage().substring(prefixLength);
  }

  /** Returns an equivalent exception whose message begins with the given causes. */
  @Internal
  public ArrayException after(List<String> causes) {
    return causes.isEmpty()
        ? this
        : new ArrayException(reason, String.join("; ", causes) + "; " + getMessage(), this);
  }

  /** Returns a copy of this exception with a remedy. */
  @Internal
  public ArrayException withRemedy(Remedy needed) {
    var copy = new ArrayException(reason, needed, getMessage(), getCause());
    copy.prefixLength = prefixLength;
    copy.options = options;
    copy.limit = limit;
    return copy;
  }

  /** Returns a copy of this exception that records which options its message offers. */
  @Internal
  public ArrayException offering(Option... offered) {
    ArrayException copy = withRemedy(remedy);
    copy.options = ImmutableSet.copyOf(offered);
    return copy;
  }

  /** Returns a copy of this exception that records which limit was exceeded. */
  @Internal
  public ArrayException exceeding(Limit exceeded) {
    ArrayException copy = withRemedy(remedy);
    copy.limit = exceeded;
    return copy;
  }

  /** Returns whether a failure or one of its causes has exceeded a limit. */
  @Internal
  public static boolean exceeds(Throwable failure, Limit limit) {
    return Throwables.getCausalChain(failure).stream()
        .anyMatch(cause -> cause instanceof ArrayException e && e.limit == limit);
  }

  /** Returns the options that a failure and its chain of causes offer. */
  @Internal
  public static Set<Option> optionsOf(Throwable failure) {
    Set<Option> all = EnumSet.noneOf(Option.class);
    for (Throwable cause : Throwables.getCausalChain(failure)) {
      if (cause instanceof ArrayException e) {
        all.addAll(e.options);
        if (e.remedy == Remedy.DEGRADED_START) {
          all.add(Option.RUN);
        }
      }
    }
    return all;
  }

  /**
   * Returns the remedy that is attached to a failure. If the failure itself has no remedy, this
   * method returns the first remedy that it finds in the failure's chain of causes.
   */
  @Internal
  public static Remedy remedyOf(Throwable failure) {
    for (Throwable cause : Throwables.getCausalChain(failure)) {
      if (cause instanceof ArrayException e && e.remedy != Remedy.UNSPECIFIED) {
        return e.remedy;
      }
    }
    return Remedy.UNSPECIFIED;
  }

  public Reason reason() {
    return reason;
  }
}
