package io.mirrorctl.cli.setup;

import static java.nio.charset.StandardCharsets.ISO_8859_1;

import com.google.common.base.CharMatcher;
import io.mirrorctl.core.block.SizeLimitedFileIo;
import io.mirrorctl.node.answer.CommandException;
import io.mirrorctl.node.answer.CommandFailure;
import io.mirrorctl.node.answer.ExitCode;
import java.io.IOException;
import java.nio.file.Path;
import java.util.Base64;
import java.util.regex.Pattern;

/** Reads the token of a Kubernetes service account from a file. No message quotes the file. */
final class TokenFile {
  /** The syntax of a bearer token in RFC 6750. */
  private static final Pattern BEARER_TOKEN = Pattern.compile("[\\w.~+/-]+=*");

  private static final Pattern WEB_TOKEN = Pattern.compile("eyJ[\\w-]+\\.[\\w-]+\\.[\\w-]+\\s*");

  private TokenFile() {}

  /** Returns the token in a file, which can be a pipe. */
  static String read(Path file) throws CommandException {
    String text;
    try {
      text = SizeLimitedFileIo.readPlainText(file).strip();
    } catch (IOException e) {
      throw new CommandException(
          ExitCode.USAGE, "cannot read the token: " + CommandFailure.of(e).text(), e);
    }
    if (text.isEmpty()) {
      throw refusal(file, "is empty; check that the Secret exists, and save its token again");
    }
    if (isEncoded(text)) {
      throw refusal(
          file, "is still encoded in base64, as the Secret stores it; decode it with base64 -d");
    }
    if (!BEARER_TOKEN.matcher(text).matches()) {
      throw refusal(file, "has other text than a token; save only the Secret's field token");
    }
    return text;
  }

  private static boolean isEncoded(String text) {
    try {
      byte[] decoded = Base64.getDecoder().decode(CharMatcher.whitespace().removeFrom(text));
      return WEB_TOKEN.matcher(new String(decoded, ISO_8859_1)).matches();
    } catch (IllegalArgumentException _) {
      return false;
    }
  }

  private static CommandException refusal(Path file, String reason) {
    return new CommandException(ExitCode.USAGE, "the token file %s %s".formatted(file, reason));
  }
}
