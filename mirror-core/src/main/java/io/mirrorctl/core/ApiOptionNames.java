package io.mirrorctl.core;

import static java.util.stream.Collectors.toMap;

import io.mirrorctl.core.array.ArrayException;
import io.mirrorctl.core.array.ArrayException.Option;
import java.util.Arrays;
import java.util.Map;
import java.util.Optional;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * The Java equivalents of command-line options, for one method of the Java API. Error messages are
 * written for the command line, so the API renders the options that an error {@linkplain
 * ArrayException#offering offers} as their equivalents.
 */
public record ApiOptionNames(Map<Option, String> names) {
  /** The equivalents for creating an array. */
  public static final ApiOptionNames CREATE =
      new ApiOptionNames(
          Map.of(
              Option.FORCE,
              "create with NewArray.withForce()",
              Option.ERASE,
              "createWithErase",
              Option.NO_CHECKSUMS,
              "NewArray.withoutChecksums()",
              Option.SIZE,
              "NewArray.withSizeBytes"));

  /** Matches a flag, or a whole command line, whose flags must stay as they are. */
  private static final Pattern FLAG = Pattern.compile("\\bmirrorctl [^;,]*|(?<![^ (])--[a-z-]+");

  public ApiOptionNames {
    names = Map.copyOf(names);
  }

  /**
   * Returns the failure's message with the equivalents of its options, or empty if it offers no
   * option that has one.
   */
  public Optional<String> messageOf(Throwable failure) {
    Map<String, String> offered =
        ArrayException.optionsOf(failure).stream()
            .filter(names::containsKey)
            .collect(toMap(Option::flag, names::get));
    return offered.isEmpty()
        ? Optional.empty()
        : Optional.of(
            FLAG.matcher(failure.getMessage())
                .replaceAll(flag ->
                    Matcher.quoteReplacement(offered.getOrDefault(flag.group(), flag.group()))));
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
