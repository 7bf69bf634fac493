package io.mirrorctl.cli.command.base;

import java.util.Collection;
import java.util.Comparator;
import java.util.Optional;

/** A helper that suggests a correction for a misspelled word. */
public final class SpellingSuggester {

  private SpellingSuggester() {}

  /**
   * Returns the candidate with the smallest edit distance from the typed word, or empty if that
   * distance is too large.
   */
  public static Optional<String> suggest(String typed, Collection<String> words) {
    int maxDistance = Math.max(1, typed.length() / 3);
    return words.stream()
        .filter(word -> distance(typed, word) <= maxDistance)
        .min(Comparator.comparingInt(word -> distance(typed, word)));
  }

  /**
   * Returns the number of insertions, deletions, substitutions and adjacent transpositions that
   * turn one word into the other.
   */
  private static int distance(String from, String to) {
    int[][] changes = new int[from.length() + 1][to.length() + 1];
    for (int i = 0; i <= from.length(); i++) {
      for (int j = 0; j <= to.length(); j++) {
        if (i == 0 || j == 0) {
          changes[i][j] = i + j;
          continue;
        }
        int substitutionCost = from.charAt(i - 1) == to.charAt(j - 1) ? 0 : 1;
        changes[i][j] =
            Math.min(
                changes[i - 1][j - 1] + substitutionCost,
                1 + Math.min(changes[i - 1][j], changes[i][j - 1]));
        if (i > 1
            && j > 1
            && from.charAt(i - 1) == to.charAt(j - 2)
            && from.charAt(i - 2) == to.charAt(j - 1)) {
          changes[i][j] = Math.min(changes[i][j], 1 + changes[i - 2][j - 2]);
        }
      }
    }
    return changes[from.length()][to.length()];
  }
}
