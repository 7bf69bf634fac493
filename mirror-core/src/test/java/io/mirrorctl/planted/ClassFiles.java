package io.mirrorctl.planted;

import static com.google.common.reflect.Reflection.getPackageName;
import static java.nio.charset.StandardCharsets.ISO_8859_1;

import com.google.common.collect.HashMultimap;
import com.google.common.collect.SetMultimap;
import com.google.common.graph.Traverser;
import com.google.common.reflect.Reflection;
import java.io.IOException;
import java.io.InputStream;
import java.io.UncheckedIOException;
import java.util.HashSet;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Function;

/** The class files of the product and its tests, and the references between them. */
final class ClassFiles {
  private static final String PREFIX = "io/mirrorctl/";

  private static final Map<String, Optional<byte[]>> CONTENTS = new ConcurrentHashMap<>();
  private static final Map<String, Set<String>> REFERENCES = new ConcurrentHashMap<>();

  private ClassFiles() {}

  /** Returns the unchanged class file with this binary name, if there is one. */
  static Optional<byte[]> read(String name) {
    return CONTENTS.computeIfAbsent(name, ClassFiles::readResource);
  }

  private static Optional<byte[]> readResource(String name) {
    String file = name.replace('.', '/') + ".class";
    try (InputStream from = ClassFiles.class.getClassLoader().getResourceAsStream(file)) {
      return from == null ? Optional.empty() : Optional.of(from.readAllBytes());
    } catch (IOException e) {
      throw new UncheckedIOException(e);
    }
  }

  /**
   * Returns the packages that the class {@code entry} uses, and that neither contain nor use a
   * changed class, even indirectly. A package is never split, because package-private access needs
   * a common class loader.
   *
   * @param changed the class files that replace those of the same name
   */
  static Set<String> unaffectedPackages(String entry, Map<String, byte[]> changed) {
    Function<String, Set<String>> references =
        name -> changed.containsKey(name) ? references(changed.get(name)) : references(name);
    SetMultimap<String, String> users = HashMultimap.create();
    for (String name : Traverser.forGraph(references::apply).breadthFirst(entry)) {
      String user = getPackageName(name);
      references.apply(name).forEach(used -> users.put(getPackageName(used), user));
    }
    Set<String> unaffected = new HashSet<>(users.keySet());
    Traverser.<String>forGraph(users::get)
        .breadthFirst(changed.keySet().stream().map(Reflection::getPackageName).toList())
        .forEach(unaffected::remove);
    return unaffected;
  }

  private static Set<String> references(String name) {
    return REFERENCES.computeIfAbsent(
        name, _ -> read(name).map(ClassFiles::references).orElse(Set.of()));
  }

  /** Finds the names in the constant pool, including those in descriptors and annotations. */
  private static Set<String> references(byte[] classFile) {
    String text = new String(classFile, ISO_8859_1);
    Set<String> names = new HashSet<>();
    for (int start = text.indexOf(PREFIX); start >= 0; ) {
      int end = start + PREFIX.length();
      while (isNamePart(text.charAt(end))) {
        end++;
      }
      names.add(text.substring(start, end).replace('/', '.'));
      start = text.indexOf(PREFIX, end);
    }
    return names;
  }

  /** The tag of the next constant, which follows a name, is a control character. */
  private static boolean isNamePart(char c) {
    return c > ' ' && c != ';' && c != '<' && c != '.';
  }
}
