package io.mirrorctl.planted;

import static com.google.common.base.Preconditions.checkState;

import java.io.ByteArrayOutputStream;
import java.io.IOException;
import java.io.InputStream;
import java.io.OutputStream;
import java.io.StringWriter;
import java.lang.reflect.Constructor;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.net.URI;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.BiFunction;
import javax.tools.FileObject;
import javax.tools.ForwardingJavaFileManager;
import javax.tools.JavaCompiler;
import javax.tools.JavaFileManager;
import javax.tools.JavaFileObject;
import javax.tools.SimpleJavaFileObject;
import javax.tools.ToolProvider;

/** The product's classes once more, one of them with a bug in it. */
public final class PlantedClasses extends ClassLoader {
  private static final String PRODUCT = "io.mirrorctl.";

  private final Map<String, byte[]> planted;

  private static final class Source extends SimpleJavaFileObject {
    private final String text;

    Source(String file, String text) {
      super(URI.create("memory:///" + file + ".java"), Kind.SOURCE);
      this.text = text;
    }

    @Override
    public CharSequence getCharContent(boolean ignoreEncodingErrors) {
      return text;
    }
  }

  public PlantedClasses(PlantedBug bug) throws IOException {
    super(PlantedClasses.class.getClassLoader());
    planted = compile(bug);
  }

  /**
   * Runs lives of a kind, by a profile and a seed, with the bug; each gives what did not hold, null
   * if all did.
   */
  public BiFunction<String, Long, String> lives(
      Class<? extends BiFunction<String, Long, String>> kind) throws ReflectiveOperationException {
    @SuppressWarnings("unchecked")
    var lives =
        (BiFunction<String, Long, String>)
            loadClass(kind.getName()).getDeclaredConstructor().newInstance();
    return lives;
  }

  /**
   * Runs one test with the bug, without methods before and after it.
   *
   * @param test {@code package.Class#method} below io.mirrorctl
   * @return what it throws; empty if it passes
   */
  public Optional<String> failureOf(String test) throws ReflectiveOperationException {
    int hash = test.indexOf('#');
    Class<?> kind = loadClass(PRODUCT + test.substring(0, hash));
    Constructor<?> constructor = kind.getDeclaredConstructor();
    Method method = kind.getDeclaredMethod(test.substring(hash + 1));
    constructor.setAccessible(true);
    method.setAccessible(true);
    Object instance = constructor.newInstance();
    try {
      method.invoke(instance);
      return Optional.empty();
    } catch (InvocationTargetException e) {
      return Optional.of(String.valueOf(e.getCause()));
    }
  }

  private static Map<String, byte[]> compile(PlantedBug bug) throws IOException {
    JavaCompiler compiler = ToolProvider.getSystemJavaCompiler();
    Map<String, ByteArrayOutputStream> classes = new HashMap<>();
    var messages = new StringWriter();
    try (var files =
        new ForwardingJavaFileManager<JavaFileManager>(
            compiler.getStandardFileManager(null, null, null)) {
          @Override
          public JavaFileObject getJavaFileForOutput(
              Location location, String name, JavaFileObject.Kind kind, FileObject sibling) {
            return new SimpleJavaFileObject(URI.create("memory:///" + name), kind) {
              @Override
              public OutputStream openOutputStream() {
                return classes.computeIfAbsent(name, _ -> new ByteArrayOutputStream());
              }
            };
          }
        }) {
      List<JavaFileObject> sources = new ArrayList<>();
      for (String file : bug.files()) {
        sources.add(new Source(file, bug.source(file)));
      }
      boolean compiled =
          compiler
              .getTask(messages, files, null, List.of("-nowarn", "-proc:none"), null, sources)
              .call();
      checkState(compiled, "%s: %s", bug.name(), messages);
    }
    Map<String, byte[]> result = new HashMap<>();
    classes.forEach((name, bytes) -> result.put(name, bytes.toByteArray()));
    return result;
  }

  @Override
  protected Class<?> loadClass(String name, boolean resolve) throws ClassNotFoundException {
    if (!name.startsWith(PRODUCT)) {
      return super.loadClass(name, resolve);
    }
    synchronized (getClassLoadingLock(name)) {
      Class<?> loaded = findLoadedClass(name);
      return loaded != null ? loaded : define(name);
    }
  }

  private Class<?> define(String name) throws ClassNotFoundException {
    byte[] bytes = planted.get(name);
    if (bytes == null) {
      try (InputStream from = getResourceAsStream(name.replace('.', '/') + ".class")) {
        if (from == null) {
          throw new ClassNotFoundException(name);
        }
        bytes = from.readAllBytes();
      } catch (IOException e) {
        throw new ClassNotFoundException(name, e);
      }
    }
    return defineClass(name, bytes, 0, bytes.length);
  }
}
