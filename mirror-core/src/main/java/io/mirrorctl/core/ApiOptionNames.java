package io.mirrorctl.core;

import static java.util.stream.Collectors.joining;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayException.Option;
import java.util.Arrays;
import java.util.Map;
import java.util.Optional;

/**
 * The Java equivalents of command-line options, for one method of the Java API. Error messages are
 * written for the command line, so the API appends the equivalents of the options that an error
 * {@linkplain ArrayException#offering offers}.
 */
public record ApiOptionNames(Map<Option, String> names) {
  /** The equivalents for creating an array. */
  public static final ApiOptionNames CREATE =
      new ApiOptionNames(
          Map.of(Option.FORCE, "NewArray.withForce()", Option.SIZE, "NewArray.withSizeBytes"));

  public ApiOptionNames {
    names = Map.copyOf(names);
  }

  /**
   * Returns the failure's message followed by the equivalents of its options, or empty if it offers
   * no option that has one.
   */
  public Optional<String> messageOf(Throwable failure) {
    String equivalents =
        ArrayException.optionsOf(failure).stream()
            .filter(names::containsKey)
            .map(option -> names.get(option) + " for " + option.flag())
            .collect(joining(", and "));
    return equivalents.isEmpty()
        ? Optional.empty()
        : Optional.of("%s (in Java, use %s)".formatted(failure.getMessage(), equivalents));
  }

  /** Returns an exception with the same reason, remedy and stack trace, and the Java names. */
  public ArrayException explain(ArrayException original) {
    Optional<String> message = messageOf(original);
    if (message.isEmpty()) {
      return original;
    }
    ArrayException explained =
        (original.reason() == ArrayException.Reason.PROTECTED
                ? ArrayException.refused(message.get())
                : ArrayException.failed(message.get()))
            .withRemedy(ArrayException.remedyOf(original))
            .offering(ArrayException.optionsOf(original).toArray(Option[]::new));
    explained.setStackTrace(original.getStackTrace());
    Arrays.stream(original.getSuppressed()).forEach(explained::addSuppressed);
    return explained;
  }
}
