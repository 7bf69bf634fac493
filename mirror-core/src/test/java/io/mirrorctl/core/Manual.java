package io.mirrorctl.core;

import static org.assertj.core.api.Assertions.assertThat;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** The code blocks of the user documentation, for tests that execute them. */
public final class Manual {
  private static final Path README = Path.of("../README.md");
  private static final Pattern USER_PAGE = Pattern.compile("\\]\\((docs/[\\w-]+\\.md)\\)");
  private static final Pattern BLOCK = Pattern.compile("(?ms)^ *```(\\w*)\n(.*?)^ *```$");

  private Manual() {}

  /**
   * A code block.
   *
   * @param page the name of its file, without a directory
   * @param kind the language tag after the opening backquotes; may be empty
   */
  public record Block(String page, int line, String kind, String text) {
    /** Returns whether this block is on the given page and contains the given words. */
    public boolean is(String onPage, String words) {
      return page.equals(onPage) && text.contains(words);
    }

    @Override
    public String toString() {
      return "%s:%d: %s".formatted(page, line, text.lines().findFirst().orElse(""));
    }
  }

  /** Returns the README, and the pages that it lists for readers other than contributors. */
  public static List<Path> pages() {
    var pages = new ArrayList<>(List.of(README));
    read(README)
        .lines()
        .filter(line -> line.startsWith("| ") && !line.startsWith("| contributors"))
        .flatMap(line -> USER_PAGE.matcher(line).results())
        .forEach(link -> pages.add(README.resolveSibling(link.group(1))));
    return pages;
  }

  /** Returns the file names of the pages for operators, except that on manual configuration. */
  public static List<String> pagesThatAssumeSetup() {
    return read(README)
        .lines()
        .filter(line -> line.startsWith("| operators"))
        .flatMap(line -> USER_PAGE.matcher(line).results())
        .map(link -> Path.of(link.group(1)).getFileName().toString())
        .filter(page -> !page.equals("manual-setup.md"))
        .toList();
  }

  /** Returns all code blocks. */
  public static List<Block> blocks() {
    var blocks = new ArrayList<Block>();
    for (Path page : pages()) {
      String text = read(page);
      for (Matcher block = BLOCK.matcher(text); block.find(); ) {
        int line = 1 + (int) text.substring(0, block.start()).lines().count();
        blocks.add(new Block(page.getFileName().toString(), line, block.group(1), block.group(2)));
      }
    }
    return blocks;
  }

  /**
   * Returns the text of the only block of a page that contains these words. {@code
   * ManualCoverageTest} counts a block as tested if a test calls this method for it with two
   * literals, unless its page {@linkplain #pagesThatAssumeSetup assumes setup}.
   */
  public static String block(String page, String words) {
    List<Block> found = blocks().stream().filter(block -> block.is(page, words)).toList();
    assertThat(found).as("blocks of %s with \"%s\"", page, words).hasSize(1);
    return found.getFirst().text();
  }

  private static String read(Path page) {
    try {
      return Files.readString(page);
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }
}
