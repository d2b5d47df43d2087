# qlab for Kubernetes and for macOS: see docs/tutorial.md#install and scripts/kubernetes.yaml.
# The commands of this file were run on Debian 12, but no image has been built from it.
FROM rust:1.95-bookworm AS build
COPY . /source
RUN /source/scripts/release.sh /dist && mkdir /unpacked && tar --extract --file /dist/qlab-*.tar.gz --strip-components 1 --directory /unpacked

FROM debian:bookworm-slim
COPY --from=build /unpacked /usr/local
RUN useradd --uid 10001 qlab && install --directory --owner qlab /data
USER 10001
WORKDIR /data
# The journals are written below this folder, so it should be a volume on a real disk.
VOLUME /data
ENTRYPOINT ["qlab"]
