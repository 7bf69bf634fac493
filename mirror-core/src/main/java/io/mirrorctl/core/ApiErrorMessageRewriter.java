package io.mirrorctl.core;

import io.mirrorctl.core.array.ArrayException;
import java.util.Arrays;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * A translator that adapts error messages to the Java API by replacing command-line flags with Java
 * methods.
 */
public final class ApiErrorMessageRewriter {
  /**
   * The rewriter for errors from creating an array, which replaces command-line flags with their
   * Java API equivalents.
   */
  public static final ApiErrorMessageRewriter CREATE =
      new ApiErrorMessageRewriter(
          Map.of(
              "--force",
              "create with NewArray.withForce()",
              "--size",
              "NewArray.withSizeBytes",
              "--verify-reads",
              "Checksums.Verify.ALL"));

  /**
   * The pattern that matches a single flag or a whole mirrorctl command line in a message. A
   * command line is matched as a unit so that its flags stay unchanged.
   */
  private static final Pattern FLAG = Pattern.compile("\\bmirrorctl [^;,]*|(?<![^ (])--[a-z-]+");

  private final Map<String, String> replacements;

  /** Creates a rewriter from a map of command-line flags to their replacement text. */
  public ApiErrorMessageRewriter(Map<String, String> replacements) {
    this.replacements = Map.copyOf(replacements);
  }

  /** Returns the message with every known flag replaced. */
  public String rewrite(String message) {
    return FLAG.matcher(message)
        .replaceAll(flag ->
            Matcher.quoteReplacement(replacements.getOrDefault(flag.group(), flag.group())));
  }

  /** Returns an exception with the same reason and stack trace, and a rewritten message. */
  public ArrayException rewrite(ArrayException original) {
    String message = rewrite(original.getMessage());
    if (message.equals(original.getMessage())) {
      return original;
    }
    ArrayException rewritten =
        (original.reason() == ArrayException.Reason.PROTECTED
                ? ArrayException.refused(message)
                : ArrayException.failed(message))
            .withRemedy(ArrayException.remedyOf(original));
    rewritten.setStackTrace(original.getStackTrace());
    Arrays.stream(original.getSuppressed()).forEach(rewritten::addSuppressed);
    return rewritten;
  }
}
