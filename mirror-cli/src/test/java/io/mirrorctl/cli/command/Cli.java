package io.mirrorctl.cli.command;

import com.google.common.collect.ObjectArrays;
import java.io.IOException;
import java.io.PrintWriter;
import java.io.StringWriter;
import java.io.Writer;
import java.nio.file.Path;
import picocli.CommandLine;
import tools.jackson.databind.JsonNode;
import tools.jackson.databind.json.JsonMapper;

/** Runs a command in this process, as the launcher would run it in a separate one. */
public final class Cli {
  private Cli() {}

  /** The exit status and output of a command. */
  public record Run(int code, String out, String err) {
    public JsonNode json() {
      return JsonMapper.shared().readTree(out);
    }
  }

  public static Run run(Object... arguments) {
    return run(new StringWriter(), arguments);
  }

  /** Runs a command against the node with the given control socket. */
  public static Run at(Path socket, Object... arguments) {
    return run(ObjectArrays.concat(arguments, new Object[] {"--socket", socket}, Object.class));
  }

  /** Runs a command whose output no process reads. */
  public static Run runUnread(Object... arguments) {
    Writer closed = Writer.nullWriter();
    try {
      closed.close();
    } catch (IOException e) {
      throw new AssertionError(e);
    }
    return run(closed, arguments);
  }

  private static Run run(Writer out, Object... arguments) {
    var err = new StringWriter();
    String[] texts = new String[arguments.length];
    for (int i = 0; i < texts.length; i++) {
      texts[i] = arguments[i].toString();
    }
    CommandLine commandLine =
        Mirrorctl.commandLineFor(texts).setOut(new PrintWriter(out)).setErr(new PrintWriter(err));
    int code = commandLine.execute(texts);
    return new Run(code, out.toString(), err.toString());
  }
}
