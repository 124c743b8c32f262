// The part of gifenc that gif.ts uses. The package has no types.
declare module "gifenc" {
  export type Palette = number[][];

  interface FrameOptions {
    palette?: Palette;
    delay: number;
    transparent: boolean;
    transparentIndex: number;
    dispose: number;
  }

  const gifenc: {
    GIFEncoder(): {
      writeFrame(indexes: Uint8Array, width: number, height: number, options: FrameOptions): void;
      finish(): void;
      bytes(): Uint8Array;
    };
    quantize(rgba: Uint8Array, colors: number): Palette;
    nearestColorIndex(palette: Palette, color: number[]): number;
  };
  export default gifenc;
}
