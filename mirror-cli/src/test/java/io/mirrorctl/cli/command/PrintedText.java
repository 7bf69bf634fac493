package io.mirrorctl.cli.command;

import com.sun.source.tree.BinaryTree;
import com.sun.source.tree.CompilationUnitTree;
import com.sun.source.tree.ExpressionTree;
import com.sun.source.tree.LiteralTree;
import com.sun.source.tree.ParenthesizedTree;
import com.sun.source.tree.Tree;
import com.sun.source.util.JavacTask;
import com.sun.source.util.TreeScanner;
import com.sun.source.util.Trees;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import javax.tools.JavaCompiler;
import javax.tools.StandardJavaFileManager;
import javax.tools.ToolProvider;

/**
 * A user-visible text and its location. The text is either a string in the sources, with {@code %s}
 * for inserted values, or a line of a document.
 *
 * @param isCode whether the whole text is meant to be typed, like text between backquotes
 */
record PrintedText(String place, String text, boolean isCode) {
  private static final Path PROJECT = Path.of("..").toAbsolutePath().normalize();
  private static final Pattern CODE = Pattern.compile("`([^`]+)`");

  /** Returns the strings of all modules, including the text that {@code help} prints. */
  static List<PrintedText> ofSources() throws IOException {
    JavaCompiler compiler = ToolProvider.getSystemJavaCompiler();
    try (StandardJavaFileManager files = compiler.getStandardFileManager(null, null, null)) {
      var task =
          (JavacTask)
              compiler.getTask(
                  null, files, null, null, null, files.getJavaFileObjectsFromPaths(sources()));
      var texts = new ArrayList<PrintedText>();
      var trees = Trees.instance(task);
      for (CompilationUnitTree source : task.parse()) {
        new Strings(source, trees, texts).scan(source, null);
      }
      return texts;
    }
  }

  private static List<Path> sources() throws IOException {
    try (Stream<Path> modules = Files.list(PROJECT)) {
      return modules
          .map(module -> module.resolve("src/main/java"))
          .filter(Files::isDirectory)
          .flatMap(directory -> files(directory, ".java").stream())
          .toList();
    }
  }

  private static List<Path> files(Path directory, String... suffixes) {
    try (Stream<Path> all = Files.walk(directory)) {
      return all.filter(Files::isRegularFile)
          .filter(file -> Stream.of(suffixes).anyMatch(file.toString()::endsWith))
          .sorted()
          .toList();
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  /** Collects the strings of a source file. Strings that are concatenated with + count as one. */
  private static final class Strings extends TreeScanner<Void, Void> {
    private final CompilationUnitTree source;
    private final Trees trees;
    private final List<PrintedText> texts;

    Strings(CompilationUnitTree source, Trees trees, List<PrintedText> texts) {
      this.source = source;
      this.trees = trees;
      this.texts = texts;
    }

    @Override
    public Void visitLiteral(LiteralTree literal, Void none) {
      if (literal.getValue() instanceof String text) {
        add(literal, text);
      }
      return null;
    }

    @Override
    public Void visitBinary(BinaryTree sum, Void none) {
      if (sum.getKind() != Tree.Kind.PLUS) {
        return super.visitBinary(sum, null);
      }
      add(sum, text(sum));
      return null;
    }

    private String text(ExpressionTree part) {
      return switch (part) {
        case LiteralTree literal -> String.valueOf(literal.getValue());
        case ParenthesizedTree inner -> text(inner.getExpression());
        case BinaryTree sum when sum.getKind() == Tree.Kind.PLUS ->
            text(sum.getLeftOperand()) + text(sum.getRightOperand());
        default -> {
          scan(part, null);
          yield "%s";
        }
      };
    }

    private void add(Tree at, String text) {
      long position = trees.getSourcePositions().getStartPosition(source, at);
      long line = source.getLineMap().getLineNumber(position);
      Path file = PROJECT.relativize(Path.of(source.getSourceFile().toUri()));
      texts.add(new PrintedText(file + ":" + line, text, false));
    }
  }

  /** Returns the texts of documents, help topics, systemd units and their accompanying files. */
  static List<PrintedText> ofDocuments() throws IOException {
    var texts = new ArrayList<PrintedText>();
    try (Stream<Path> top = Files.list(PROJECT)) {
      for (Path file : top.filter(f -> f.toString().endsWith(".md")).sorted().toList()) {
        texts.addAll(ofMarkdown(file));
      }
    }
    for (Path file : files(PROJECT.resolve("docs"), ".md")) {
      texts.addAll(ofMarkdown(file));
    }
    for (String directory : List.of("packaging", "mirror-cli/src/main/resources")) {
      for (Path file : files(PROJECT.resolve(directory), ".service", ".txt")) {
        List<String> lines =
            Files.readAllLines(file).stream()
                .map(line -> line.startsWith("Description=") ? "" : line)
                .toList();
        texts.addAll(lines(file, lines, 1, false));
      }
    }
    return texts;
  }

  private static List<PrintedText> lines(Path file, List<String> lines, int first, boolean isCode) {
    var texts = new ArrayList<PrintedText>();
    var text = new StringBuilder();
    for (int i = 0; i < lines.size(); i++) {
      text.append(lines.get(i));
      if (text.toString().endsWith("\\")) {
        text.setLength(text.length() - 1); // The text continues on the next line.
      } else {
        texts.add(new PrintedText(place(file, first + i), text.toString(), isCode));
        text.setLength(0);
      }
    }
    return texts;
  }

  private static String place(Path file, int line) {
    return PROJECT.relativize(file.toAbsolutePath().normalize()) + ":" + line;
  }

  /** Returns each line of the code blocks, and each text between backquotes. */
  private static List<PrintedText> ofMarkdown(Path file) throws IOException {
    List<String> lines = Files.readAllLines(file);
    var texts = new ArrayList<PrintedText>();
    var prose = new StringBuilder();
    for (int i = 0; i < lines.size(); i++) {
      if (lines.get(i).startsWith("```")) {
        int end = i + 1;
        while (!lines.get(end).startsWith("```")) {
          end++;
        }
        texts.addAll(lines(file, lines.subList(i + 1, end), i + 2, false));
        prose.append("\n".repeat(end - i + 1));
        i = end;
      } else {
        prose.append(lines.get(i)).append('\n');
      }
    }
    Matcher code = CODE.matcher(prose);
    while (code.find()) {
      int line = 1 + (int) prose.substring(0, code.start()).lines().count();
      texts.add(new PrintedText(place(file, line), code.group(1).replace('\n', ' '), true));
    }
    return texts;
  }
}
